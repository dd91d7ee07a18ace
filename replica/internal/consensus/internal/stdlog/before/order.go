//go:build !windows

package before

// Go initializes packages in the order of their paths, as soon as their imports are ready. With the
// imports of capnslog, this package comes right before it, and sees the settings that earlier
// packages of the program have made.
import (
	_ "log/syslog" // see above

	_ "github.com/coreos/go-systemd/journal" // see above
)
