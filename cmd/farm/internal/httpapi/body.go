package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"time"
	"unicode/utf8"
)

// A large body arrives in a temporary file. Only then does its request reserve memory and decode
// it. So a slow sender holds nothing that others need.

const (
	// smallValueBytes is the greatest size of a body that is read straight into memory, and of a
	// result that needs no memory from a budget.
	smallValueBytes = 32 << 10
	// memoryPerByte is the memory that one byte of a body can need until the farm has its work. A
	// list of tiny elements needs the most.
	memoryPerByte = 48
	// maxDiscarded is the number of bytes that a node reads of a body that it has refused.
	maxDiscarded = 64 << 20
)

// spool is a temporary file.
type spool struct {
	*os.File
	needsRemove bool // the system could not remove the file while it is open
}

func newSpool() (*spool, error) {
	f, err := os.CreateTemp("", "farm-request-")
	if err != nil {
		return nil, spoolError(err)
	}
	removeErr := os.Remove(f.Name()) // the open file stays usable, and a crash leaves nothing behind
	return &spool{File: f, needsRemove: removeErr != nil}, nil
}

func spoolError(err error) error { return fmt.Errorf("the node cannot keep the request: %w", err) }

func (s *spool) remove() {
	_ = s.Close() // nobody needs its content
	if s.needsRemove {
		_ = os.Remove(s.Name())
	}
}

// requestBody is the body of a request, and remembers how it has ended.
type requestBody struct {
	from   io.Reader
	sawEOF bool
	err    error // of the connection
}

func (b *requestBody) Read(p []byte) (int, error) {
	n, err := b.from.Read(p)
	if errors.Is(err, io.EOF) {
		b.sawEOF = true
	} else if err != nil {
		b.err = err
	}
	return n, err
}

// bodyError returns the answer to a request whose body could not be read.
func bodyError(err error) error {
	if large, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return refuse(http.StatusRequestEntityTooLarge, "the body has more than %d bytes, which is the limit", large.Limit)
	}
	return badRequest("the body is incomplete: %v", err)
}

// receiveBody sets c.body, unless the route reads an archive itself or takes no body. For a route
// without a body, it only checks what the client has sent. The node limits the size of the body.
func (c *call) receiveBody(rt route) error {
	if rt.body == bodyOrArchive && isArchive(c.r) {
		return nil
	}
	head, err := io.ReadAll(io.LimitReader(c.source, smallValueBytes+1))
	if err != nil {
		return bodyError(err)
	}
	small := len(head) <= smallValueBytes
	if rt.body == noBody {
		c.clearReadDeadline()
		if !small {
			return badRequest("this route takes no body")
		}
		return checkUnusedBody(trimBOM(head), rt.parameters)
	}
	if small {
		return c.loadBody(bytes.NewReader(head), int64(len(head)), 0)
	}
	return c.receiveLarge(io.MultiReader(bytes.NewReader(head), c.source))
}

// checkUnusedBody refuses a JSON object or form with a parameter of a route that reads only the
// query, because the caller would get another answer than it has asked for. Any other body, such as
// the reason for a cancellation, does no harm.
func checkUnusedBody(body []byte, parameters []string) error {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(body, &fields)       // another body has no fields
	form, _ := url.ParseQuery(string(body)) // the valid pairs are enough
	for _, name := range parameters {
		if fields[name] != nil || form.Has(name) {
			return badRequest("this route takes no body: put %s into the query", name)
		}
	}
	return nil
}

// receiveLarge sets c.body by way of a temporary file.
func (c *call) receiveLarge(body io.Reader) error {
	file, err := newSpool()
	if err != nil {
		return c.receiveInMemory(body)
	}
	defer file.remove()
	size, err := io.Copy(file, body)
	switch {
	case c.source.err != nil:
		return bodyError(c.source.err)
	case err != nil:
		return spoolError(err)
	}
	return c.loadBody(io.NewSectionReader(file, 0, size), size, 0)
}

// receiveInMemory is receiveLarge for a node without a temporary folder. It must reserve the memory
// before it reads, so a slow sender holds a part of its token's memory budget meanwhile.
func (c *call) receiveInMemory(body io.Reader) error {
	memory := int64(MaxRequestMemory)
	if c.r.ContentLength > 0 {
		memory = min(c.r.ContentLength, MaxRequestMemory) * memoryPerByte
	}
	if err := c.reserveBody(memory); err != nil {
		return err
	}
	content, err := io.ReadAll(body)
	if err != nil {
		return bodyError(err)
	}
	c.clearReadDeadline()
	return c.setBody(content)
}

// loadBody reserves memory for a body that has arrived, and sets c.body. extraMemory is further
// memory that the request needs, in bytes.
func (c *call) loadBody(body io.Reader, size, extraMemory int64) error {
	c.clearReadDeadline()
	if err := c.reserveBody(size*memoryPerByte + extraMemory); err != nil {
		return err
	}
	content := make([]byte, size)
	if _, err := io.ReadFull(body, content); err != nil {
		return spoolError(err)
	}
	return c.setBody(content)
}

func (c *call) setBody(content []byte) error {
	c.body = trimBOM(content)
	isBinary := c.takesArray && isArray(c.body)
	if !isBinary && !utf8.Valid(c.body) {
		return badRequest("the body is not UTF-8")
	}
	return nil
}

// trimBOM removes the byte order mark of a text.
func trimBOM(text []byte) []byte { return bytes.TrimPrefix(text, []byte("\uFEFF")) }

// clearReadDeadline removes the read deadline if the whole body has arrived, because the server
// would otherwise end a request that waits.
func (c *call) clearReadDeadline() {
	if c.source.sawEOF {
		_ = http.NewResponseController(c.w).SetReadDeadline(time.Time{}) // a server without deadlines returns an error
	}
}

// reserveBody waits for memory, which the request keeps until dropBody. A request that has arrived
// whole takes effect even if its sender leaves meanwhile.
func (c *call) reserveBody(memory int64) error {
	budget := c.budgets.memory
	if memory <= smallRequestMemory {
		budget = c.budgets.smallMemory
	}
	release, err := budget.take(context.WithoutCancel(c.r.Context()), c.token, memory)
	if err != nil {
		return err
	}
	c.releaseBody = release
	return nil
}

// dropBody gives the memory of the body back. The route must not use the decoded values afterwards.
func (c *call) dropBody() {
	c.body = nil
	if c.releaseBody != nil {
		c.releaseBody()
	}
}

// refuseRequest answers with an error. It then discards the rest of the body, because many clients
// read the answer only when they have sent all of it.
func refuseRequest(w http.ResponseWriter, r *http.Request, body *requestBody, err error) {
	if r.ContentLength == 0 || body.sawEOF || body.err != nil {
		writeError(w, err)
		return
	}
	w.Header().Set("Connection", "close") // the server then sends the answer without waiting for the body
	writeError(w, err)
	control := http.NewResponseController(w)
	if control.Flush() == nil && control.SetReadDeadline(time.Now().Add(transferTimeout)) == nil {
		_, _ = io.CopyN(io.Discard, body, maxDiscarded) // the answer is on its way
	}
}
