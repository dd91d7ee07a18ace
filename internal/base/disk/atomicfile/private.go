package atomicfile

import (
	"fmt"
	"io"
	"os"
)

// MakePrivate prepares an output for a secret. If the output is a regular file, MakePrivate gives
// it the mode 600, because a shell creates the file of a redirection for all users to read. It
// accepts the file of another user only if that is private already, as with "sudo -u farm farm
// backup - >FILE" and umask 077.
func MakePrivate(w io.Writer) error {
	f, isFile := w.(*os.File)
	if !isFile {
		return nil
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	if err := f.Chmod(0o600); err != nil && info.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf(`other users can read the file of the output, and farm cannot change that (%w): `+
			`run "chmod 600" on the file, or write through a pipe`, err)
	}
	return nil
}
