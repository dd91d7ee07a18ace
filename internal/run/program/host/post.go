package host

import (
	"strconv"
	"unicode/utf8"

	"farm/internal/run/program/protocol"
	"farm/internal/wire"
	"farm/internal/wire/frame"
)

// posted counts the posts of a call, see protocol.Posts.
type posted struct{ count, bytes int }

// tryPost sends a message without options as a post, unless it needs a reply. A small post shares the
// system call of a later frame.
func (t *Task) tryPost(namespace string, call encodedCall) (id string, ok bool) {
	size := 0
	for _, argument := range call.arguments {
		size += len(argument)
	}
	isShort := len(namespace)+len(call.name) <= protocol.MaxPostNames && len(call.arguments) <= protocol.MaxPostArguments
	if !isShort || !isName(namespace) || !isName(call.name) {
		return "", false
	}
	worker.callMu.Lock()
	defer worker.callMu.Unlock()
	hasRoom := t.posted.count < t.Method.Posts.Count && t.posted.bytes+size <= protocol.MaxPostedBytes
	if !hasRoom || t.submitted || t.checkCaller() != nil {
		return "", false
	}
	t.posted.count++
	t.posted.bytes += size
	worker.sendSoon(protocol.FramePost, func(b []byte) []byte {
		return frame.AppendBlobs(wire.AppendString(wire.AppendString(b, namespace), call.name), call.arguments)
	})
	return t.Method.Posts.IDPrefix + strconv.Itoa(t.posted.count), true
}

func isName(s string) bool { return s != "" && utf8.ValidString(s) }
