// Package before saves the settings of package log before capnslog, a dependency of raft-wal,
// changes them in its initialization. Package stdlog restores them afterwards.
package before

import "log"

// The settings of the standard logger.
var (
	Output = log.Writer()
	Flags  = log.Flags()
	Prefix = log.Prefix()
)
