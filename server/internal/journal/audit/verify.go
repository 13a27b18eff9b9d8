package audit

import (
	"crypto/ed25519"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// Trust is what a verifier knows independently of the files.
type Trust struct {
	// Keys are the nodes' public keys. If there are none, any key is accepted.
	Keys []ed25519.PublicKey
	// Checkpoints were exported earlier. The files must contain each, unless retention removed it.
	Checkpoints []Checkpoint
	// CipherOf returns the cipher of a directory, like ReadCipher. If it is nil, encrypted records are not decrypted.
	CipherOf func(dir string) (encryption.Cipher, error)
}

// Range is an inclusive range of Raft indexes or sequence numbers.
type Range struct {
	From uint64 `json:"from"`
	To   uint64 `json:"to"`
}

// Problem is evidence that files were changed.
type Problem struct {
	File    string `json:"file"`
	Line    int    `json:"line,omitempty"` // one-based; 0 refers to the whole file
	Message string `json:"message"`
}

func (p Problem) String() string { return p.location() + ": " + p.Message }

func (p Problem) location() string {
	if p.Line == 0 {
		return p.File
	}
	return fmt.Sprintf("%s:%d", p.File, p.Line)
}

// Summary describes an intact chain.
type Summary struct {
	Node     string `json:"node"`
	Category string `json:"category"`
	Records  int    `json:"records"`
	// Entries are the Raft indexes that the chain accounts for. It has their records, except in Gaps.
	Entries Range   `json:"entries"`
	Gaps    []Range `json:"gaps,omitempty"`
	// Signed is the time of the last checkpoint.
	Signed time.Time `json:"signed"`
	// Exported is the time of the newest exported checkpoint that the chain contains, if any.
	Exported time.Time `json:"exported,omitzero"`
}

// Missing is a range of Raft indexes for which no directory has the records of a category.
type Missing struct {
	Category string `json:"category"`
	Range
}

// Report is the result of Verify.
type Report struct {
	Chains []Summary `json:"chains"`
	// Problems has each unexpected file, the first problem of each chain, and the first disagreement in each category.
	Problems []Problem `json:"problems,omitempty"`
	Missing  []Missing `json:"missing,omitempty"`
	// Unproven lists the changes that could not have been detected with the given Trust.
	Unproven []string `json:"unproven,omitempty"`
}

// Verify checks the audit directories of one or more nodes of a cluster, which may be running. It
// checks each chain, that there are no other files, that the nodes agree, and that together they cover
// every entry (HF-17.4). An error means that the files could not be opened.
func Verify(dirs []string, trust Trust) (*Report, error) {
	v := verifier{Trust: trust, nodes: map[string]string{}}
	for _, dir := range dirs {
		if err := v.checkEntries(dir); err != nil {
			return nil, err
		}
	}
	for _, category := range activity.Categories {
		if err := v.verifyCategory(dirs, category); err != nil {
			return nil, err
		}
	}
	for _, c := range trust.Checkpoints {
		if len(v.Problems) == 0 && (v.nodes[c.Node] == "" || c.Cluster != v.cluster) {
			v.Problems = append(v.Problems, Problem{File: "exported checkpoint",
				Message: fmt.Sprintf("no directory has the log of node %s in cluster %s", c.Node, c.Cluster)})
		}
	}
	if v.inherited > 0 {
		v.Unproven = append(v.Unproven, fmt.Sprintf("entries 1-%d precede a recovery, so only the old nodes' audit logs have their records", v.inherited))
	}
	if v.sealed && len(dirs) > 1 {
		v.Unproven = append(v.Unproven, "without the encryption key, the nodes' records were compared only by their time, position and action")
	}
	if len(trust.Keys) == 0 {
		v.Unproven = append(v.Unproven, "without a trusted public key, anyone could have rewritten the files and signed them again")
	}
	if slices.ContainsFunc(v.Chains, func(s Summary) bool { return s.Exported.IsZero() }) {
		v.Unproven = append(v.Unproven, "without a recent exported checkpoint of each chain, the newest records could have been removed")
	}
	return &v.Report, nil
}

type verifier struct {
	Trust
	Report
	cluster string
	nodes   map[string]string // directory by node ID
	// inherited is the last Raft index of earlier epochs. It comes from the admin chains, which are read first.
	inherited uint64
	sealed    bool // some records were not decrypted
}

func (v *verifier) verifyCategory(dirs []string, category activity.Category) error {
	readers := make([]chainReader, len(dirs))
	defer func() {
		for i := range readers {
			readers[i].close()
		}
	}()
	var intact []*chainReader
	for i, dir := range dirs {
		r := &readers[i]
		if err := r.open(dir, category, v.CipherOf); err != nil {
			return err
		}
		err := r.verify(v.Trust)
		if err == nil {
			r.at, err = Problem{File: dir}, v.checkIdentity(dir, r.last)
		}
		if err != nil {
			v.Problems = append(v.Problems, Problem{r.at.File, r.at.Line, err.Error()})
			continue
		}
		intact, v.Chains = append(intact, r), append(v.Chains, r.Summary)
		v.inherited, v.sealed = max(v.inherited, r.inherited), v.sealed || r.sealed
	}
	if p := findDisagreement(intact); p != nil {
		v.Problems = append(v.Problems, *p)
	}
	if r, found := mixedFormats(intact); found {
		v.Unproven = append(v.Unproven, fmt.Sprintf("only some nodes claim to have recorded entries %d-%d of the %s log with commit 9e9b5447, "+
			"so their records were not compared with those of the others", r.From, r.To, category))
	}
	for _, r := range uncovered(intact, v.inherited) {
		v.Missing = append(v.Missing, Missing{category.String(), r})
	}
	return nil
}

// checkIdentity checks that directories and nodes correspond one to one, within one cluster.
func (v *verifier) checkIdentity(dir string, c *Checkpoint) error {
	if v.cluster != "" && v.cluster != c.Cluster {
		return fmt.Errorf("the %s files belong to cluster %s instead of %s", c.Category, c.Cluster, v.cluster)
	}
	for node, other := range v.nodes {
		if (node == c.Node) != (other == dir) {
			return fmt.Errorf("the %s files belong to node %s, but %s is the directory of node %s", c.Category, c.Node, other, node)
		}
	}
	v.cluster, v.nodes[c.Node] = c.Cluster, dir
	return nil
}
