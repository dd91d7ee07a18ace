package node

import (
	"errors"
	"fmt"
	"strings"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/internal/work/resources/offer"
	"farm/replica"
)

// checkNode is "farm node --check" for valid options. ignoredVars has an error for each unknown
// environment variable, and any such error fails the check.
func (a *actions) checkNode(opts *nodeOptions, ignoredVars []error) error {
	if err := errors.Join(append(ignoredVars, replica.Check(opts.Config))...); err != nil {
		return a.reportSettingErrors(err)
	}
	if opts.offer.CPUs > 0 { // the node offers resources
		a.io.Message("this process may use %v; the node offers %s", offer.Detect(), describeOffer(opts.Slots, opts.offer))
	}
	fmt.Fprintf(a.io.Out, "ok data=%s api=%s raft=%s\n", opts.Data, opts.Listen, opts.Raft)
	return nil
}

// reportSettingErrors prints each of the joined errors as a message. It returns an error that
// prints nothing more, and gives the exit code for wrong usage.
func (a *actions) reportSettingErrors(err error) error {
	for line := range strings.SplitSeq(err.Error(), "\n") {
		a.io.Message("%s", line)
	}
	return errors.Join(cmdline.ErrSilent, replica.ErrConfig)
}
