package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// AdmissionState returns the current policy and API tokens.
func (t *Table) AdmissionState() *lockcmd.AdmissionState { return t.admission }
