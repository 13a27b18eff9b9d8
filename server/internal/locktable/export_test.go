package locktable

// Private parts of the engine that the external tests reach.

const (
	EndedSessionRetention = endedSessionRetention
	MaxDeadlockReports    = maxDeadlockReports
	MaxReportBytes        = maxReportBytes
	SessionIDBit          = sessionIDBit
)

var (
	AddDedupEntry    = (*Table).addDedupEntry
	DecodeTombstones = decodeTombstones
	LiveSessionsIn   = (*Table).liveSessionsIn
	ReportDeadlock   = (*Table).reportDeadlock
)
