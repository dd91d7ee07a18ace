package protocol

import "farm/internal/base/wire"

// A post is a message for which the process awaits no reply from the worker. The reply to FrameSend
// has two effects: it brings the ID, and it stops the method at a message that the worker refuses.
// So a process posts only if it knows the ID, and if the worker is sure to accept the message. The
// worker accepts a message without options that keeps these limits, as long as all earlier subtasks
// of the call were posts too.
const (
	MaxPostNames     = 256          // bytes of the namespace and the method together
	MaxPostArguments = 16           // number of arguments of one post
	MaxPostedBytes   = MaxArguments // of the arguments of all posts of a call
)

// Posts permits a call to send FramePost.
type Posts struct {
	Count    int    // greatest number
	IDPrefix string // the ID of a post is this text and its number, from 1
}

// postsMark is the byte before Method.Posts in an encoded request. A program that an earlier
// release has built ignores it.
const postsMark = 32

func (p Posts) append(b []byte) []byte {
	return wire.AppendString(wire.AppendUint(b, uint64(p.Count)), p.IDPrefix)
}

func readPosts(in *wire.Reader) Posts { return Posts{Count: int(in.Uint()), IDPrefix: in.String()} }

func (m *Method) appendPosts(b []byte) []byte {
	if m == nil || m.Posts.Count == 0 {
		return b
	}
	return m.Posts.append(append(b, postsMark))
}
