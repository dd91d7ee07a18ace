package node

import (
	"errors"
	"fmt"
	"strings"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/internal/work/resources/offer"
	"farm/replica"
)

// checkNode is "farm node --check" for valid options. ignored has the unknown environment
// variables.
func (a *actions) checkNode(o *nodeOptions, ignored []error) error {
	if err := errors.Join(append(ignored, replica.Check(o.Config))...); err != nil {
		return a.reportMistakes(err)
	}
	if o.offer.CPUs > 0 {
		a.io.Message("this process may use %v; the node offers %s", offer.Detect(), describeOffer(o.Slots, o.offer))
	}
	fmt.Fprintf(a.io.Out, "ok data=%s api=%s raft=%s\n", o.Data, o.Listen, o.Raft)
	return nil
}

// reportMistakes prints each of the joined errors as a message, and returns an error for ExitUsage.
func (a *actions) reportMistakes(err error) error {
	for line := range strings.SplitSeq(err.Error(), "\n") {
		a.io.Message("%s", line)
	}
	return errors.Join(cmdline.ErrSilent, replica.ErrConfig)
}
