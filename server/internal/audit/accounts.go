package audit

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Retention charges every record to an account, and reserves half of a category's size for fair shares
// (HF-17.5). The reserve is divided among the sources of accounts, such as "token:" and "oidc:corp:",
// and then within each source. Whoever needs less than an equal part leaves the rest to the others.
//
// With a reserve of 512 MiB:
//
//	account          uses    share
//	token:billing      12       12    the source "token:" gets 256
//	token:web         600      244
//	oidc:corp:a       200      128    the source "oidc:corp:" gets 256
//	oidc:corp:b       200      128

const (
	// actionNotify is a release request. Its principal is the holder, but someone else caused it.
	actionNotify = "lock.notify"
	// actionSource is the source of the accounts of records that no principal caused.
	actionSource = "action:"
	// pooled ends the name of the account that the small accounts of a source share within one file.
	pooled = "*"
)

// Usage is what the records of one account occupy in one file.
type Usage struct {
	Bytes int64 `json:"bytes"`
	// Newest is the highest sequence number under which one of the records was first written.
	Newest uint64 `json:"newest"`
}

// ledger has the usage of one file by account.
type ledger map[string]Usage

func (l ledger) add(account string, u Usage) {
	sum := l[account]
	l[account] = Usage{sum.Bytes + u.Bytes, max(sum.Newest, u.Newest)}
}

// charge adds a record.
func (l ledger) charge(record line) {
	l.add(accountOf(record), Usage{int64(len(record.raw)), record.originalSeq()})
}

// pool returns a copy in which the accounts below minBytes are combined by source. It bounds the size of
// the ledger, however many principals there are.
func (l ledger) pool(minBytes int64) ledger {
	result := ledger{}
	for account, u := range l {
		if u.Bytes < minBytes {
			account = sourceOf(account) + pooled
		}
		result.add(account, u)
	}
	return result
}

// accountOf returns the principal of a record, as it is written, or else an account for its action.
func accountOf(record line) string {
	principal, action := record.leading(principalKey), record.leading(actionKey)
	if len(principal) == 0 || string(action) == actionNotify {
		return actionSource + string(action)
	}
	return string(principal)
}

// sourceOf returns the prefix that an account has in common with the others of its issuer.
func sourceOf(account string) string {
	n := strings.IndexByte(account, ':') + 1
	if account[:n] == "oidc:" {
		n += strings.IndexByte(account[n:], ':') + 1
	}
	return account[:n]
}

// divide returns the max-min fair shares of total.
func divide(total int64, demands map[string]int64) map[string]int64 {
	shares := make(map[string]int64, len(demands))
	for i, name := range slices.SortedFunc(maps.Keys(demands), func(a, b string) int { return cmp.Compare(demands[a], demands[b]) }) {
		shares[name] = min(demands[name], total/int64(len(demands)-i))
		total -= shares[name]
	}
	return shares
}

// excess returns, for each file, the bytes of each account that lie outside its share of reserve. They
// are taken from the files whose newest record of the account is the oldest.
func excess(files []ledger, reserve int64) []map[string]int64 {
	sources, accounts, positions := map[string]int64{}, map[string]map[string]int64{}, map[string][]int{}
	result := make([]map[string]int64, len(files))
	for i, file := range files {
		result[i] = map[string]int64{}
		for account, u := range file {
			source := sourceOf(account)
			if accounts[source] == nil {
				accounts[source] = map[string]int64{}
			}
			sources[source] += u.Bytes
			accounts[source][account] += u.Bytes
			positions[account] = append(positions[account], i)
		}
	}
	for source, sourceShare := range divide(reserve, sources) {
		for account, share := range divide(sourceShare, accounts[source]) {
			slices.SortFunc(positions[account], func(i, j int) int { return cmp.Compare(files[i][account].Newest, files[j][account].Newest) })
			over := accounts[source][account] - share
			for _, i := range positions[account] {
				result[i][account] = min(over, files[i][account].Bytes)
				over -= result[i][account]
			}
		}
	}
	return result
}
