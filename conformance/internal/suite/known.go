package suite

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
)

// Known is a list of cases that an SDK fails, each with the reason. They are run all the same, and must
// fail: what passes has to leave the list.
type Known map[string]string

// ReadKnown reads the list of an SDK, NAME.txt; there may be none. A line is "area/case  # reason".
func ReadKnown(dir fs.FS, sdk string) (Known, error) {
	f, err := dir.Open(sdk + ".txt")
	if errors.Is(err, fs.ErrNotExist) {
		return Known{}, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	known := Known{}
	for lines := bufio.NewScanner(f); lines.Scan(); {
		id, reason, found := strings.Cut(lines.Text(), "#")
		id, reason = strings.TrimSpace(id), strings.TrimSpace(reason)
		if id == "" {
			continue
		}
		if !found || reason == "" {
			return nil, fmt.Errorf("%s.txt: %s has no reason", sdk, id)
		}
		known[id] = reason
	}
	return known, nil
}

// known says whether a performance that failed has an SDK in its cast that is known to fail the case.
func (r *run) known(p *Performance) bool {
	return slices.ContainsFunc(r.report.SDKs, func(sdk string) bool { return r.cfg.Known[sdk][p.ID] != "" && p.Has(sdk) })
}

// Has says whether an SDK plays in it.
func (p *Performance) Has(sdk string) bool {
	for _, role := range p.cast {
		if role.SDK == sdk {
			return true
		}
	}
	return false
}

// checkKnown finds cases that are in a list and did not fail.
func (r *run) checkKnown() {
	for _, sdk := range r.report.SDKs {
		for id := range r.cfg.Known[sdk] {
			played, failed := false, false
			for _, p := range r.report.Performances {
				if p.ID == id && p.Has(sdk) {
					played = true
					failed = failed || p.Status == KnownFailed
				}
			}
			if played && !failed {
				r.report.Faults = append(r.report.Faults,
					fmt.Sprintf("%s passes %s: take it out of known-failing/%s.txt", sdk, id, sdk))
			}
		}
	}
}

// checkRefusals sees that what one flavour of an SDK cannot do, another one does in the same part: what no flavour can is a
// failure.
func (r *run) checkRefusals() {
	for _, p := range r.report.Performances {
		if p.Status != Unsupported || slices.ContainsFunc(r.report.Performances, func(o *Performance) bool {
			return o.ID == p.ID && o.Status == Passed && o.standsIn(p)
		}) {
			continue
		}
		p.Status = Failed
		if r.known(p) {
			p.Status = KnownFailed
			continue
		}
		fmt.Fprintf(r.cfg.Console, "FAILED %s: no flavour of %s supports it\n", p.ID, p.refused.SDK)
	}
}

// standsIn tells whether the SDK that could not play another performance of this case has one of its parts here.
func (p *Performance) standsIn(other *Performance) bool {
	for i, role := range other.cast {
		if role == other.refused && p.cast[i].SDK == role.SDK {
			return true
		}
	}
	return false
}
