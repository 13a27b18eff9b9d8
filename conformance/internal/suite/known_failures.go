package suite

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
)

// KnownFailures maps the IDs of cases that an SDK is expected to fail to an explanation. These
// cases still run, and it is an error if they pass.
type KnownFailures map[string]string

// ReadKnownFailures parses the file SDK.txt, whose lines have the form "area/case  # reason". A
// missing file is an empty list.
func ReadKnownFailures(dir fs.FS, sdk string) (KnownFailures, error) {
	f, err := dir.Open(sdk + ".txt")
	if errors.Is(err, fs.ErrNotExist) {
		return KnownFailures{}, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	known := KnownFailures{}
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

// isKnownFailure reports whether any SDK in the run is expected to fail the case.
func (r *runner) isKnownFailure(run *CaseRun) bool {
	return slices.ContainsFunc(r.report.SDKs, func(sdk string) bool { return r.cfg.KnownFailures[sdk][run.ID] != "" && run.Uses(sdk) })
}

// Uses reports whether any actor in the run uses the given SDK.
func (run *CaseRun) Uses(sdk string) bool {
	for _, variant := range run.assignment {
		if variant.SDK == sdk {
			return true
		}
	}
	return false
}

// checkKnownFailures reports listed cases that no longer fail.
func (r *runner) checkKnownFailures() {
	for _, sdk := range r.report.SDKs {
		for id := range r.cfg.KnownFailures[sdk] {
			ran, failed := false, false
			for _, run := range r.report.Runs {
				if run.ID == id && run.Uses(sdk) {
					ran = true
					failed = failed || run.Status == KnownFailed
				}
			}
			if ran && !failed {
				r.report.Errors = append(r.report.Errors,
					fmt.Sprintf("%s passes %s: remove it from known-failing/%s.txt", sdk, id, sdk))
			}
		}
	}
}

// checkUnsupported fails each unsupported run unless another flavor of the same SDK passed the case
// as the same actor.
func (r *runner) checkUnsupported() {
	for _, run := range r.report.Runs {
		if run.Status != Unsupported || slices.ContainsFunc(r.report.Runs, func(o *CaseRun) bool {
			return o.ID == run.ID && o.Status == Passed && o.substitutesFor(run)
		}) {
			continue
		}
		run.Status = Failed
		if r.isKnownFailure(run) {
			run.Status = KnownFailed
			continue
		}
		fmt.Fprintf(r.cfg.Console, "FAILED %s: no flavor of %s supports it\n", run.ID, run.unsupportedBy.SDK)
	}
}

// substitutesFor reports whether this run uses the same SDK for an actor that was unsupported in
// other.
func (run *CaseRun) substitutesFor(other *CaseRun) bool {
	for i, variant := range other.assignment {
		if variant == other.unsupportedBy && run.assignment[i].SDK == variant.SDK {
			return true
		}
	}
	return false
}
