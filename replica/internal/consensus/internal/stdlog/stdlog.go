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

// init restores each setting that still has the value from capnslog: an empty prefix, its own
// writer, and no flags. Package before has saved the earlier settings.
func init() {
	output, flags := before.Output, before.Flags
	if fromCapnslog(output) {
		// Package before was initialized too late, so use the defaults of package log. Go
		// initializes packages in the order of their paths, and the path of this module can sort
		// after capnslog.
		output, flags = os.Stderr, log.LstdFlags
	}
	if log.Prefix() == "" {
		log.SetPrefix(before.Prefix)
	}
	if !fromCapnslog(log.Writer()) {
		return // another package has configured the logger since
	}
	log.SetOutput(output)
	if log.Flags() == 0 {
		log.SetFlags(flags)
	}
}

// fromCapnslog reports whether the type of a writer belongs to package capnslog.
func fromCapnslog(w io.Writer) bool {
	return w != nil && reflect.TypeOf(w).PkgPath() == reflect.TypeFor[capnslog.PackageLogger]().PkgPath()
}
