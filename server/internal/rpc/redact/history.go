package redact

import v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"

// HistoryInterval redacts an interval in place (HF-20.6). matches reports whether the claim at an index
// matches the query. If only a hidden ancestor does, the interval is treated like a hidden blocker: even
// a visible claim elsewhere would tell the caller who held that ancestor.
func (f Filter) HistoryInterval(in *v1.HistoryInterval, matches func(claim int) bool) {
	ancestor := &v1.Claim{Name: Name}
	for i, claim := range in.GetClaims() {
		if !matches(i) {
			continue
		}
		if f.Visible(claim.GetName()) {
			if f.claims(in.GetClaims()) > 0 {
				in.Metadata, in.Reason = "", ""
			}
			return
		}
		ancestor.Mode = max(ancestor.GetMode(), claim.GetMode())
	}
	*in = v1.HistoryInterval{
		Kind: in.GetKind(), Claims: []*v1.Claim{ancestor}, StartTime: in.GetStartTime(), StartEstimated: in.GetStartEstimated(),
		EndTime: in.GetEndTime(), Duration: in.GetDuration(), Result: in.GetResult(), Cached: in.GetCached(),
	}
}
