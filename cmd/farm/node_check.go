package main

import (
	"errors"
	"fmt"
	"strings"

	"farm/replica"
)

// checkNode is "farm node --check" for valid options. ignored has the unknown environment variables.
func (a *app) checkNode(o *nodeOptions, ignored []error) error {
	open, err := replica.Check(o.Config)
	if err := errors.Join(append(ignored, err)...); err != nil {
		return a.reportMistakes(err)
	}
	if open {
		a.io.message("without --secret or --token the farm is open: everybody who reaches it can run code")
	}
	fmt.Fprintf(a.io.out, "ok data=%s api=%s raft=%s\n", o.Data, o.Listen, o.Raft)
	return nil
}

// reportMistakes prints each of the joined errors as a message, and returns an error for exitUsage.
func (a *app) reportMistakes(err error) error {
	for line := range strings.SplitSeq(err.Error(), "\n") {
		a.io.message("%s", line)
	}
	return errors.Join(errSilent, replica.ErrConfig)
}
