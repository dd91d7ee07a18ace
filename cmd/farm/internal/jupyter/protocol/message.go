package protocol

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// Version is the version of Jupyter's messaging protocol that this package implements.
const Version = "5.5"

// delimiter is the frame between the routing frames of a message and its signature.
const delimiter = "<IDS|MSG>"

// signedFrames is the number of frames after the signature: the header, the parent header, the
// metadata and the content.
const signedFrames = 4

// rememberedSignatures is the least number of recent messages whose repetition a Codec refuses.
const rememberedSignatures = 1 << 16

// Object is the content of a message, or a part of it.
type Object = map[string]any

// Message is a message whose signature is right.
type Message struct {
	ID, Type string
	Route    [][]byte // frames before the delimiter
	Header   json.RawMessage
	Parent   json.RawMessage // header of the request that caused this message
	Content  json.RawMessage
}

type header struct {
	ID       string `json:"msg_id"`
	Type     string `json:"msg_type"`
	Session  string `json:"session"`
	Username string `json:"username"`
	Date     string `json:"date"`
	Version  string `json:"version"`
}

// Codec signs and checks messages. It is safe for concurrent use.
type Codec struct {
	key     []byte
	session string

	mu                sync.Mutex
	seen, seenEarlier map[string]bool // signatures of the newest messages, and of the ones before those
}

// NewCodec returns a Codec for the key of a connection file.
func NewCodec(key string) *Codec {
	return &Codec{key: []byte(key), session: rand.Text(), seen: map[string]bool{}}
}

func (c *Codec) sign(parts [][]byte) []byte {
	mac := hmac.New(sha256.New, c.key)
	for _, part := range parts {
		mac.Write(part)
	}
	return hex.AppendEncode(nil, mac.Sum(nil))
}

// Encode returns the frames of a new message. parent is the header of its request, or nil.
func (c *Codec) Encode(route [][]byte, kind string, parent json.RawMessage, content Object) ([][]byte, error) {
	now := time.Now().UTC().Format("2006-01-02T15:04:05.000000Z")
	head, err1 := json.Marshal(header{ID: rand.Text(), Type: kind, Session: c.session, Username: "farm", Date: now, Version: Version})
	body, err2 := json.Marshal(content)
	if err := errors.Join(err1, err2); err != nil {
		return nil, fmt.Errorf("encode %s: %w", kind, err)
	}
	empty := []byte("{}")
	if parent == nil {
		parent = empty
	}
	if content == nil {
		body = empty
	}
	parts := [][]byte{head, parent, empty, body} // the metadata is empty
	return slices.Concat(route, [][]byte{[]byte(delimiter), c.sign(parts)}, parts), nil
}

// Decode returns the message in frames. It refuses a wrong signature, and a message that it has
// accepted before.
func (c *Codec) Decode(frames [][]byte) (*Message, error) {
	delimiterAt := slices.IndexFunc(frames, func(f []byte) bool { return string(f) == delimiter })
	rest := frames[delimiterAt+1:]
	if delimiterAt < 0 || len(rest) < 1+signedFrames {
		return nil, errors.New("parts of the message are missing")
	}
	signature, parts := rest[0], rest[1:1+signedFrames]
	head, parent, content := parts[0], parts[1], parts[3]
	if !hmac.Equal(signature, c.sign(parts)) {
		return nil, errors.New("the signature is wrong")
	}
	if !c.isNew(string(signature)) {
		return nil, errors.New("the same message has arrived before")
	}
	var h header
	if err := json.Unmarshal(head, &h); err != nil {
		return nil, fmt.Errorf("the header is malformed: %w", err)
	}
	return &Message{ID: h.ID, Type: h.Type, Route: frames[:delimiterAt], Header: head, Parent: parent, Content: content}, nil
}

// isNew remembers a signature, and reports whether it was unknown.
func (c *Codec) isNew(signature string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.seen[signature] || c.seenEarlier[signature] {
		return false
	}
	if len(c.seen) == rememberedSignatures {
		c.seen, c.seenEarlier = map[string]bool{}, c.seen
	}
	c.seen[signature] = true
	return true
}
