// Package stdlog undoes what capnslog does to package log. raft-wal imports capnslog, whose
// initialization redirects the standard logger and clears its flags and prefix. That would change
// the log of each program that contains a node.
package stdlog

import (
	"io"
	"log"
	"os"
	"reflect"

	"github.com/coreos/pkg/capnslog"

	"farm/replica/internal/consensus/internal/stdlog/before"
)

// init restores each setting that still has the value from capnslog.
func init() {
	output, flags := before.Output, before.Flags
	// Package before has not seen the original settings. That happens if the path of this module
	// sorts after capnslog.
	if fromCapnslog(output) {
		output, flags = os.Stderr, log.LstdFlags
	}
	if log.Prefix() == "" {
		log.SetPrefix(before.Prefix)
	}
	if !fromCapnslog(log.Writer()) {
		return
	}
	log.SetOutput(output)
	if log.Flags() == 0 {
		log.SetFlags(flags)
	}
}

func fromCapnslog(w io.Writer) bool {
	return w != nil && reflect.TypeOf(w).PkgPath() == reflect.TypeFor[capnslog.PackageLogger]().PkgPath()
}
