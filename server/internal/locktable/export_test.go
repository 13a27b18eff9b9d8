package locktable

// Private parts of the engine that the external tests reach.

const (
	EndedSessionRetention = endedSessionRetention
	MaxDeadlockReports    = maxDeadlockReports
	MaxReportBytes        = maxReportBytes
	SessionIDBit          = sessionIDBit
)

var (
	AddDedupEntry    = (*engine).addDedupEntry
	DecodeTombstones = decodeTombstones
	LiveSessionsIn   = (*engine).liveSessionsIn
	ReportDeadlock   = (*engine).reportDeadlock
)

func EngineOf(t Table) *engine { return t.(*engine) }
