// Package before has the settings of package log from the time before capnslog has changed them.
// See package stdlog.
package before

import "log"

// The settings of the standard logger.
var (
	Output = log.Writer()
	Flags  = log.Flags()
	Prefix = log.Prefix()
)
