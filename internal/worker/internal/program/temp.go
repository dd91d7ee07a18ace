package program

import (
	"bufio"
	"bytes"
	"io"
	"os"

	"farm/internal/base/wire/frame"
	"farm/internal/program/protocol"
)

// No call may find the files of an earlier call in TMPDIR. Programs of different releases ensure
// that in different ways: the oldest let the worker empty the folder, and later ones handle it
// themselves, and tell the worker with FrameTemp when the user should know.

// tempNotice tells the user why a program needs more processes than it could.
const tempNotice = "the program starts again after a call that leaves files in TMPDIR or HOME, so that no other call finds them. " +
	"That takes time: remove such files, and keep a cache in os.UserCacheDir()"

// hiddenTempNotice warns of a program that changes TMPDIR within its process.
const hiddenTempNotice = "warning: an earlier release has built this program, and its calls miss a cache that an earlier call has put into os.TempDir(). " +
	"If it has such a cache, start a new job or replace the schedule with this version"

// handleTemp handles protocol.FrameTemp.
func (c *exchange) handleTemp(body []byte) error {
	switch {
	case bytes.Equal(body, []byte{protocol.TempHidden}):
		c.hidesTemp = true
		c.attempt.Notice = hiddenTempNotice
	case bytes.Equal(body, []byte{protocol.TempEndsProcess}):
		c.attempt.Notice = tempNotice
	default:
		return frame.ErrInvalid
	}
	return nil
}

// release04Marker is the name of a source file, as it appears in an executable. It is in the
// programs that release 0.4 has built, and in none of release 0.3.
const release04Marker = "/program/host/goroutines.go"

// expectsEmptiedTemp reports whether a program that does not renew TMPDIR itself relies on the
// worker to empty it. Programs of release 0.3 do, and those of release 0.4 do not. Both send the
// same frames, so only the executable tells them apart.
func expectsEmptiedTemp(executable string) (bool, error) {
	file, err := os.Open(executable)
	if err != nil {
		return false, err
	}
	defer file.Close()
	const window = 256 << 10
	r := bufio.NewReaderSize(file, window)
	for {
		part, err := r.Peek(window)
		switch {
		case bytes.Contains(part, []byte(release04Marker)):
			return false, nil
		case err == io.EOF:
			return true, nil
		case err != nil:
			return false, err
		}
		_, _ = r.Discard(window - len(release04Marker)) // these bytes are in the buffer
	}
}
