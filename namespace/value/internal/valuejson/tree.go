package valuejson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"farm/namespace/value/internal/codec"
)

// Tree is JSON text with the position of each value. Nodes have the order of the text. The
// elements of an array follow its node. After the node of an object, keys and values alternate.
type Tree struct {
	text  []byte
	nodes []jsonNode

	fromGo bool // a JSON method has written the text, and will read it again
}

type jsonNode struct {
	start, end int // offsets in the text
	next       int // number of the first node after this value and its elements
}

// Parse parses one JSON value.
func Parse(text []byte) *Tree {
	if !json.Valid(text) {
		jsonFail("$", "%v", syntaxError(text))
	}
	t := &Tree{text: text}
	if len(text) > 0 && (text[0] == '[' || text[0] == '{') {
		t.nodes = codec.Grow(t.nodes, t.expectedNodes())
	}
	t.parseValue(0, 0)
	return t
}

// ParseFromGo is Parse for a text that a JSON method has written.
func ParseFromGo(text []byte) *Tree {
	t := Parse(text)
	t.fromGo = true
	return t
}

// expectedNodes returns an estimate of the number of nodes for a short text, and a close upper bound for a long one.
func (t *Tree) expectedNodes() int {
	const longText = 64 << 10
	if len(t.text) < longText {
		return 8 + len(t.text)/8
	}
	n := 1
	for i := 0; i < len(t.text); i++ {
		switch t.text[i] {
		case '"':
			i = t.skipString(i) - 1
		case '[', '{', ',', ':':
			n++
		}
	}
	return n
}

func syntaxError(text []byte) error {
	var v json.RawMessage
	err := json.Unmarshal(text, &v)
	var syntax *json.SyntaxError
	if errors.As(err, &syntax) && syntax.Offset > 0 {
		return fmt.Errorf("%w, at byte %d", err, syntax.Offset)
	}
	return err
}

// parseValue parses the value at offset i and returns the offset after it. The text must be valid
// JSON.
func (t *Tree) parseValue(i, depth int) int {
	if depth > codec.MaxJSONDepth {
		jsonFail("$", "nested more than %d levels deep", codec.MaxJSONDepth)
	}
	i = t.skipSpace(i)
	n := len(t.nodes)
	t.nodes = append(t.nodes, jsonNode{start: i})
	switch t.text[i] {
	case '"':
		i = t.skipString(i)
	case '[', '{':
		for i = t.skipSpace(i + 1); t.text[i] != ']' && t.text[i] != '}'; {
			i = t.skipSpace(t.parseValue(i, depth+1))
			if c := t.text[i]; c == ',' || c == ':' {
				i = t.skipSpace(i + 1)
			}
		}
		i++
	default:
		for i < len(t.text) && !endsLiteral[t.text[i]] {
			i++
		}
	}
	t.nodes[n].end, t.nodes[n].next = i, len(t.nodes)
	return i
}

var endsLiteral = [256]bool{' ': true, '\t': true, '\r': true, '\n': true, ',': true, ':': true, ']': true, '}': true}

func (t *Tree) skipSpace(i int) int {
	for i < len(t.text) && (t.text[i] == ' ' || t.text[i] == '\t' || t.text[i] == '\r' || t.text[i] == '\n') {
		i++
	}
	return i
}

func (t *Tree) skipString(i int) int {
	for i++; t.text[i] != '"'; i++ {
		if t.text[i] == '\\' {
			i++
		}
	}
	return i + 1
}

// raw returns the text of a value.
func (t *Tree) raw(n int) []byte { return t.text[t.nodes[n].start:t.nodes[n].end] }

// FirstByte returns the first byte of a value, which shows its kind: n t f " [ { - or a digit.
func (t *Tree) FirstByte(n int) byte { return t.text[t.nodes[n].start] }

// IsNull reports whether node n is null.
func (t *Tree) IsNull(n int) bool { return t.FirstByte(n) == 'n' }

// IsNumber reports whether node n is a number.
func (t *Tree) IsNumber(n int) bool {
	c := t.FirstByte(n)
	return c == '-' || '0' <= c && c <= '9'
}

// Text returns the content of a JSON string.
func (t *Tree) Text(n int) string {
	raw := t.raw(n)
	codec.NeedMemory(len(raw))
	if plain := raw[1 : len(raw)-1]; !bytes.ContainsFunc(plain, func(r rune) bool { return r == '\\' || r == '\ufffd' }) {
		return string(plain)
	}
	var s string
	if err := json.Unmarshal(raw, &s); err != nil {
		jsonFail("$", "%v", err)
	}
	return s
}

// children returns the elements of an array, or the keys and values of an object.
func (t *Tree) children(n int) []int {
	count := 0
	for i := n + 1; i < t.nodes[n].next; i = t.nodes[i].next {
		count++
	}
	out := codec.Grow([]int(nil), count)
	for i := n + 1; i < t.nodes[n].next; i = t.nodes[i].next {
		out = append(out, i)
	}
	return out
}

// path returns the path of a value, for example "$.names[2]".
func (t *Tree) path(n int) string {
	b := []byte("$")
	for at := 0; at < n; {
		items := t.children(at)
		i := 0
		for i+1 < len(items) && items[i+1] <= n {
			i++
		}
		if t.FirstByte(at) == '[' {
			b = append(strconv.AppendInt(append(b, '['), int64(i), 10), ']')
		} else {
			b = append(append(b, '.'), t.Text(items[i&^1])...)
			i |= 1
		}
		at = items[i]
	}
	return string(b)
}
