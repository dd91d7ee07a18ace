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

// Document is a valid JSON text, with an index of its arrays and objects. The codec encodes values
// breadth-first, so a Builder must be able to step over an array or object and return to it later.
// The index records only what that needs: numbers, strings and keys take no memory.
//
// Parse checks the text and fills the index. All later methods rely on a valid text.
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

// Parse checks one JSON value. It accepts the same texts as json.Valid. It panics with a
// *codec.JSONError for an invalid text, and with a *codec.LimitError for a text of 2 GiB or more.
func Parse(text []byte) *Document {
	if len(text) > math.MaxInt32 {
		panic(&codec.LimitError{What: "MaxBytes", Limit: math.MaxInt32, Got: len(text)})
	}
	doc := &Document{text: text}
	start := doc.skipSpace(0)
	end := doc.checkValue(start, 0)
	if end == invalid || doc.skipSpace(end) != len(text) {
		jsonFail("$", "%v", syntaxError(text))
	}
	doc.Root = Node{start: int32(start), end: int32(end)}
	return doc
}

// ParseFromGo is Parse for a text that a JSON method has written.
func ParseFromGo(text []byte) *Document {
	doc := Parse(text)
	doc.fromGo = true
	return doc
}

// syntaxError lets encoding/json describe the mistake in an invalid text.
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
func (d *Document) byteAt(i int) byte {
	if i < len(d.text) {
		return d.text[i]
	}
	return 0
}

// checkValue returns the offset after the value at offset i.
func (d *Document) checkValue(i, depth int) int {
	switch d.byteAt(i) {
	case '"':
		return d.checkString(i)
	case '[':
		return d.checkContainer(i, depth+1, ']')
	case '{':
		return d.checkContainer(i, depth+1, '}')
	case 't':
		return d.checkWord(i, "true")
	case 'f':
		return d.checkWord(i, "false")
	case 'n':
		return d.checkWord(i, "null")
	}
	return d.checkNumber(i)
}

// checkContainer returns the offset after the array or object at offset i, and adds it to the
// index.
func (d *Document) checkContainer(i, depth int, closing byte) int {
	if depth > codec.MaxJSONDepth {
		return invalid
	}
	number, count := len(d.containers), 0
	d.containers = append(codec.GrowTwice(d.containers), container{})
	i = d.skipSpace(i + 1)
	for more := d.byteAt(i) != closing; more; {
		isKey := closing == '}' && count%2 == 0
		if isKey && d.byteAt(i) != '"' {
			return invalid
		}
		i = d.checkValue(i, depth)
		if i == invalid {
			return invalid
		}
		count++
		i = d.skipSpace(i)
		separator := byte(',')
		if isKey {
			separator = ':'
		}
		switch c := d.byteAt(i); {
		case c == separator:
			i = d.skipSpace(i + 1)
		case c == closing && !isKey:
			more = false
		default:
			return invalid
		}
	}
	d.containers[number] = container{end: int32(i + 1), next: int32(len(d.containers)), count: int32(count)}
	return i + 1
}

func (d *Document) checkWord(i int, word string) int {
	if !bytes.HasPrefix(d.text[i:], []byte(word)) {
		return invalid
	}
	return i + len(word)
}

func (d *Document) checkString(i int) int {
	const hexDigits = 4
	text := d.text
	for i++; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			return i + 1
		case c < ' ':
			return invalid
		case c == '\\':
			i++
			switch d.byteAt(i) {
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

func (d *Document) checkNumber(i int) int {
	if d.byteAt(i) == '-' {
		i++
	}
	if d.byteAt(i) == '0' {
		i++
	} else {
		i = d.checkDigits(i)
	}
	if i != invalid && d.byteAt(i) == '.' {
		i = d.checkDigits(i + 1)
	}
	if i == invalid || (d.byteAt(i) != 'e' && d.byteAt(i) != 'E') {
		return i
	}
	if sign := d.byteAt(i + 1); sign == '+' || sign == '-' {
		i++
	}
	return d.checkDigits(i + 1)
}

// checkDigits returns the offset after one or more digits.
func (d *Document) checkDigits(start int) int {
	i, text := start, d.text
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

func (d *Document) skipSpace(i int) int {
	for i < len(d.text) && isSpace[d.text[i]] {
		i++
	}
	return i
}

// count returns the number of children of an array or object.
func (d *Document) count(node Node) int { return int(d.containers[node.container].count) }

// each yields the elements of an array, or the keys and values of an object in turn.
func (d *Document) each(node Node) iter.Seq2[int, Node] {
	return func(yield func(int, Node) bool) {
		offset, container := int(node.start), node.container+1
		for i := range d.count(node) {
			var child Node
			child, container = d.nodeAfter(offset, container)
			if !yield(i, child) {
				return
			}
			offset = int(child.end)
		}
	}
}

// nodeAfter returns the node that follows the next bracket, comma or colon. container is the number
// of the first container after the offset, and next is that of the first one after the node.
func (d *Document) nodeAfter(offset int, container int32) (node Node, next int32) {
	i, text := d.skipSpace(d.skipSpace(offset)+1), d.text
	node = Node{start: int32(i), container: container}
	switch text[i] {
	case '[', '{':
		node.end = d.containers[container].end
		return node, d.containers[container].next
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
	node.end = int32(i)
	return node, container
}

// members yields the keys and values of an object.
func (d *Document) members(node Node) iter.Seq2[Node, Node] {
	return func(yield func(Node, Node) bool) {
		var key Node
		for i, child := range d.each(node) {
			if i%2 == 0 {
				key = child
			} else if !yield(key, child) {
				return
			}
		}
	}
}

// children returns the elements of an array, or the keys and values of an object in turn.
func (d *Document) children(node Node) []Node {
	out := codec.Grow([]Node(nil), d.count(node))
	for _, child := range d.each(node) {
		out = append(out, child)
	}
	return out
}

// raw returns the text of a value.
func (d *Document) raw(node Node) []byte { return d.text[node.start:node.end] }

// FirstByte returns the first byte of a value, which shows its kind: n t f " [ { - or a digit.
func (d *Document) FirstByte(node Node) byte { return d.text[node.start] }

// IsNull reports whether the node is null.
func (d *Document) IsNull(node Node) bool { return d.FirstByte(node) == 'n' }

// IsNumber reports whether the node is a number.
func (d *Document) IsNumber(node Node) bool {
	c := d.FirstByte(node)
	return c == '-' || isDigit(c)
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// Text returns the content of a JSON string.
func (d *Document) Text(node Node) string { return string(d.textBytes(node)) }

// textBytes is like Text. The result can share the memory of the document.
func (d *Document) textBytes(node Node) []byte {
	raw := d.raw(node)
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

// describe returns a description of a JSON value for error messages.
func (d *Document) describe(node Node) string {
	switch d.FirstByte(node) {
	case 'n':
		return "null"
	case 't', 'f':
		return "a bool"
	case '"':
		return "a string"
	case '[':
		return "an array"
	case '{':
		return "an object"
	}
	return "the number " + Shorten(string(d.raw(node)))
}

// path returns the path of a value, for example "$.names[2]".
func (d *Document) path(node Node) string {
	b := []byte("$")
	// Descend from the root, each time into the child that contains node.
	for parent := d.Root; parent.start < node.start; {
		var key Node
		isArray := d.FirstByte(parent) == '['
		for i, child := range d.each(parent) {
			if !isArray && i%2 == 0 {
				key = child
				continue
			}
			if child.end <= node.start { // the child lies before the node
				continue
			}
			if isArray {
				b = append(strconv.AppendInt(append(b, '['), int64(i), 10), ']')
			} else {
				b = append(append(b, '.'), d.textBytes(key)...)
			}
			parent = child
			break
		}
	}
	return string(b)
}
