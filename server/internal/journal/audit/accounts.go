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
//
// Records that no principal caused have the source "action:", which is divided further (see pathOf).

const (
	// actionNotify is a release request. Its principal is the holder, but someone else caused it.
	actionNotify = "lock.notify"
	// actionDeadlock has no principal, and any tenant can cause it.
	actionDeadlock = "lock.deadlock"
	// actionSource is the source of the accounts of records that no principal caused.
	actionSource = "action:"
	// pooled ends the name of the account that the small accounts of a group share within one file.
	pooled = "*"
	// maxRuns is the number of parts in which a ledger describes an account.
	maxRuns = 8
)

// Run describes records of one account in one file that are adjacent in the order in which they were
// first written. A file mixes new records with copies of any age, so one Run is too coarse for all of them.
type Run struct {
	Bytes int64 `json:"bytes"`
	// Newest is the highest sequence number under which one of the records was first written.
	Newest uint64 `json:"newest"`
}

func totalBytes(runs []Run) (total int64) {
	for _, r := range runs {
		total += r.Bytes
	}
	return total
}

// ledger has the usage of one file by account. That of the active file has a Run for each record.
type ledger map[string][]Run

// charge adds a record.
func (l ledger) charge(record line) {
	account := accountOf(record)
	l[account] = append(l[account], Run{int64(len(record.raw)), record.originalSeq()})
}

// summarize returns a copy in which the accounts below minBytes are combined by group, and each account
// has at most maxRuns runs of about equal size. It bounds the size of the ledger, however many principals
// and records there are.
func (l ledger) summarize(minBytes int64) ledger {
	result := ledger{}
	for account, runs := range l {
		if totalBytes(runs) < minBytes {
			account = poolOf(account)
		}
		result[account] = append(result[account], runs...)
	}
	for account, runs := range result {
		slices.SortFunc(runs, func(a, b Run) int { return cmp.Compare(a.Newest, b.Newest) })
		var parts [maxRuns]Run
		var offset int64
		total := totalBytes(runs)
		for _, r := range runs {
			part := &parts[offset*maxRuns/total]
			part.Bytes, part.Newest = part.Bytes+r.Bytes, r.Newest
			offset += r.Bytes
		}
		result[account] = slices.DeleteFunc(parts[:], func(r Run) bool { return r.Bytes == 0 })
	}
	return result
}

// accountOf returns the principal of a record, as it is written, or else an account for its action.
// Release requests have an account for each holder, and deadlocks for each namespace.
func accountOf(record line) string {
	principal, action := string(record.leading(principalKey)), string(record.leading(actionKey))
	switch {
	case action == actionNotify:
		return actionSource + action + ":" + principal
	case action == actionDeadlock:
		return actionSource + action + ":" + string(record.first(namespaceKey))
	case principal == "":
		return actionSource + action
	}
	return principal
}

// pathOf returns the groups that an account belongs to, outermost first, and then the account.
func pathOf(account string) []string {
	const notices, deadlocks = actionSource + actionNotify + ":", actionSource + actionDeadlock + ":"
	if holder, ok := strings.CutPrefix(account, notices); ok {
		return []string{actionSource, notices, notices + sourceOf(holder), account}
	}
	if strings.HasPrefix(account, deadlocks) {
		return []string{actionSource, deadlocks, account}
	}
	return []string{sourceOf(account), account}
}

// poolOf returns the account for the small accounts of an account's innermost group.
func poolOf(account string) string {
	path := pathOf(account)
	return path[len(path)-2] + pooled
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

// allot divides total among the groups at the given depth of the accounts' paths, and then within each
// group. It adds the share of each account to shares.
func allot(shares map[string]int64, total int64, demands map[string]int64, depth int) {
	groups, members := map[string]int64{}, map[string]map[string]int64{}
	for account, demand := range demands {
		group := pathOf(account)[depth]
		if members[group] == nil {
			members[group] = map[string]int64{}
		}
		groups[group] += demand
		members[group][account] = demand
	}
	for group, share := range divide(total, groups) {
		if len(members[group]) > 1 {
			allot(shares, share, members[group], depth+1)
			continue
		}
		for account := range members[group] {
			shares[account] = share
		}
	}
}

// excess returns, for each file, the bytes of each account that lie outside its share of reserve. They
// are taken from the account's oldest runs, whichever files those are in. At most one run of each file
// can have records on both sides of the boundary.
func excess(files []ledger, reserve int64) []map[string]int64 {
	type fileRun struct {
		Run
		file int
	}
	demands, runs := map[string]int64{}, map[string][]fileRun{}
	result := make([]map[string]int64, len(files))
	for i, file := range files {
		result[i] = map[string]int64{}
		for account, usage := range file {
			for _, r := range usage {
				demands[account] += r.Bytes
				runs[account] = append(runs[account], fileRun{r, i})
			}
		}
	}
	shares := map[string]int64{}
	allot(shares, reserve, demands, 0)
	for account, share := range shares {
		slices.SortFunc(runs[account], func(a, b fileRun) int { return cmp.Compare(a.Newest, b.Newest) })
		over := demands[account] - share
		for _, r := range runs[account] {
			taken := min(over, r.Bytes)
			result[r.file][account] += taken
			over -= taken
		}
	}
	return result
}
