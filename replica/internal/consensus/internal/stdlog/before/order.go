//go:build !windows

package before

// These imports only delay the initialization of this package. Go initializes packages in the order
// of their paths, as soon as their imports are ready. capnslog has the same imports, so this
// package is initialized right before capnslog, and saves the settings that earlier packages of the
// program have made.
import (
	_ "log/syslog" // as in capnslog

	_ "github.com/coreos/go-systemd/journal" // as in capnslog
)
