package valuejson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"strconv"
	"unicode/utf8"

	"farm/internal/value/codec"
)

// Document is a valid JSON text. A unit has its objects in breadth-first order, so a reader must be
// able to step over an array or object and return to it later. That is all that a Document records:
// numbers, strings and keys take no memory.
type Document struct {
	text       []byte
	containers []container // in the order of their opening brackets
	Root       Node

	fromGo bool // a JSON method has written the text, and will read it again
}

// container is an array or object.
type container struct {
	end   int32 // offset after its closing bracket
	next  int32 // number of the first container after that offset
	count int32 // of its elements, or of its keys and values together
}

// Node is the place of a value or key in a Document.
type Node struct {
	start, end int32 // offsets in the text
	container  int32 // number of the first container that begins at or after start
}

// Parse checks one JSON value. It accepts the same texts as json.Valid.
func Parse(text []byte) *Document {
	if len(text) > math.MaxInt32 {
		panic(&codec.LimitError{What: "MaxBytes", Limit: math.MaxInt32, Got: len(text)})
	}
	t := &Document{text: text}
	start := t.skipSpace(0)
	end := t.checkValue(start, 0)
	if end == invalid || t.skipSpace(end) != len(text) {
		jsonFail("$", "%v", syntaxError(text))
	}
	t.Root = Node{start: int32(start), end: int32(end)}
	return t
}

// ParseFromGo is Parse for a text that a JSON method has written.
func ParseFromGo(text []byte) *Document {
	t := Parse(text)
	t.fromGo = true
	return t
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

// invalid is the offset that the methods which check the text return after a mistake.
const invalid = -1

// byteAt returns the byte at an offset, or 0 at the end of the text.
func (t *Document) byteAt(i int) byte {
	if i < len(t.text) {
		return t.text[i]
	}
	return 0
}

// checkValue returns the offset after the value at offset i.
func (t *Document) checkValue(i, depth int) int {
	switch t.byteAt(i) {
	case '"':
		return t.checkString(i)
	case '[':
		return t.checkContainer(i, depth+1, ']')
	case '{':
		return t.checkContainer(i, depth+1, '}')
	case 't':
		return t.checkWord(i, "true")
	case 'f':
		return t.checkWord(i, "false")
	case 'n':
		return t.checkWord(i, "null")
	}
	return t.checkNumber(i)
}

func (t *Document) checkContainer(i, depth int, closing byte) int {
	if depth > codec.MaxJSONDepth {
		return invalid
	}
	number, count := len(t.containers), 0
	t.containers = append(codec.GrowTwice(t.containers), container{})
	i = t.skipSpace(i + 1)
	for more := t.byteAt(i) != closing; more; {
		isKey := closing == '}' && count%2 == 0
		if isKey && t.byteAt(i) != '"' {
			return invalid
		}
		i = t.checkValue(i, depth)
		if i == invalid {
			return invalid
		}
		count++
		i = t.skipSpace(i)
		separator := byte(',')
		if isKey {
			separator = ':'
		}
		switch c := t.byteAt(i); {
		case c == separator:
			i = t.skipSpace(i + 1)
		case c == closing && !isKey:
			more = false
		default:
			return invalid
		}
	}
	t.containers[number] = container{end: int32(i + 1), next: int32(len(t.containers)), count: int32(count)}
	return i + 1
}

func (t *Document) checkWord(i int, word string) int {
	if !bytes.HasPrefix(t.text[i:], []byte(word)) {
		return invalid
	}
	return i + len(word)
}

func (t *Document) checkString(i int) int {
	const hexDigits = 4
	text := t.text
	for i++; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			return i + 1
		case c < ' ':
			return invalid
		case c == '\\':
			i++
			switch t.byteAt(i) {
			case '"', '\\', '/', 'b', 'f', 'n', 'r', 't': // a complete escape
			case 'u':
				if _, err := strconv.ParseUint(string(text[i+1:min(i+1+hexDigits, len(text))]), 16, 16); err != nil {
					return invalid
				}
				i += hexDigits
			default:
				return invalid
			}
		}
	}
	return invalid
}

func (t *Document) checkNumber(i int) int {
	if t.byteAt(i) == '-' {
		i++
	}
	if t.byteAt(i) == '0' {
		i++
	} else {
		i = t.checkDigits(i)
	}
	if i != invalid && t.byteAt(i) == '.' {
		i = t.checkDigits(i + 1)
	}
	if i == invalid || (t.byteAt(i) != 'e' && t.byteAt(i) != 'E') {
		return i
	}
	if sign := t.byteAt(i + 1); sign == '+' || sign == '-' {
		i++
	}
	return t.checkDigits(i + 1)
}

// checkDigits returns the offset after one or more digits.
func (t *Document) checkDigits(start int) int {
	i, text := start, t.text
	for i < len(text) && text[i]-'0' <= 9 { // a byte below '0' wraps around
		i++
	}
	if i == start {
		return invalid
	}
	return i
}

var (
	isSpace     = [256]bool{' ': true, '\t': true, '\r': true, '\n': true}
	endsLiteral = [256]bool{' ': true, '\t': true, '\r': true, '\n': true, ',': true, ']': true, '}': true}
)

func (t *Document) skipSpace(i int) int {
	for i < len(t.text) && isSpace[t.text[i]] {
		i++
	}
	return i
}

// count returns the number of children of an array or object.
func (t *Document) count(n Node) int { return int(t.containers[n.container].count) }

// each yields the elements of an array, or the keys and values of an object in turn.
func (t *Document) each(n Node) iter.Seq2[int, Node] {
	return func(yield func(int, Node) bool) {
		at, next := int(n.start), n.container+1
		for i := range t.count(n) {
			var child Node
			child, next = t.nodeAfter(at, next)
			if !yield(i, child) {
				return
			}
			at = int(child.end)
		}
	}
}

// nodeAfter returns the node that follows the next bracket, comma or colon, and the number of the
// container after that node.
func (t *Document) nodeAfter(at int, container int32) (n Node, next int32) {
	i, text := t.skipSpace(t.skipSpace(at)+1), t.text
	n = Node{start: int32(i), container: container}
	switch text[i] {
	case '[', '{':
		n.end = t.containers[container].end
		return n, t.containers[container].next
	case '"':
		for i++; text[i] != '"'; i++ {
			if text[i] == '\\' {
				i++
			}
		}
		i++
	default:
		for !endsLiteral[text[i]] {
			i++
		}
	}
	n.end = int32(i)
	return n, container
}

// members yields the keys and values of an object.
func (t *Document) members(n Node) iter.Seq2[Node, Node] {
	return func(yield func(Node, Node) bool) {
		var key Node
		for i, child := range t.each(n) {
			if i%2 == 0 {
				key = child
			} else if !yield(key, child) {
				return
			}
		}
	}
}

// children returns the nodes that each yields.
func (t *Document) children(n Node) []Node {
	out := codec.Grow([]Node(nil), t.count(n))
	for _, child := range t.each(n) {
		out = append(out, child)
	}
	return out
}

// raw returns the text of a value.
func (t *Document) raw(n Node) []byte { return t.text[n.start:n.end] }

// FirstByte returns the first byte of a value, which shows its kind: n t f " [ { - or a digit.
func (t *Document) FirstByte(n Node) byte { return t.text[n.start] }

// IsNull reports whether node n is null.
func (t *Document) IsNull(n Node) bool { return t.FirstByte(n) == 'n' }

// IsNumber reports whether node n is a number.
func (t *Document) IsNumber(n Node) bool {
	c := t.FirstByte(n)
	return c == '-' || '0' <= c && c <= '9'
}

// Text returns the content of a JSON string.
func (t *Document) Text(n Node) string { return string(t.textBytes(n)) }

// textBytes is like Text. The result can share the memory of the document.
func (t *Document) textBytes(n Node) []byte {
	raw := t.raw(n)
	if plain := raw[1 : len(raw)-1]; bytes.IndexByte(plain, '\\') < 0 && utf8.Valid(plain) {
		return plain
	}
	codec.NeedMemory(len(raw))
	var s string
	if err := json.Unmarshal(raw, &s); err != nil {
		jsonFail("$", "%v", err)
	}
	return []byte(s)
}

// path returns the path of a value, for example "$.names[2]".
func (t *Document) path(n Node) string {
	b := []byte("$")
	// Descend from the root, each time into the child that contains n.
	for at := t.Root; at.start < n.start; {
		var key Node
		isArray := t.FirstByte(at) == '['
		for i, child := range t.each(at) {
			if !isArray && i%2 == 0 {
				key = child
				continue
			}
			if child.end <= n.start {
				continue
			}
			if isArray {
				b = append(strconv.AppendInt(append(b, '['), int64(i), 10), ']')
			} else {
				b = append(append(b, '.'), t.textBytes(key)...)
			}
			at = child
			break
		}
	}
	return string(b)
}
