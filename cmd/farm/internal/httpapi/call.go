package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"farm/internal/work/names"
	"farm/tasks"
)

// call is the state of one request to a route. This file has the methods that most routes need: for
// the query, the ID, the wait and the JSON body.
type call struct {
	ctx     context.Context // times out after wait plus farmTimeout
	farm    *tasks.Client
	token   tokenKey
	budgets *budgets

	w     http.ResponseWriter
	r     *http.Request
	query url.Values
	wait  time.Duration // value of the parameter "wait"

	source        *requestBody
	takesArray    bool   // the route has bodyOrArray
	body          []byte // valid UTF-8, or with takesArray a .npy file
	releaseBody   func() // nil until the request has reserved memory for its body
	releaseResult func() // nil until it has reserved memory for the result of a task

	warnings []Warning // about the job that the request starts
}

// readQuery sets c.query and c.wait. parameters are the names that the route accepts.
func (c *call) readQuery(parameters []string) (err error) {
	if c.query, err = url.ParseQuery(c.r.URL.RawQuery); err != nil {
		return badRequest("the query is damaged: %v", err)
	}
	for _, name := range slices.Sorted(maps.Keys(c.query)) {
		switch {
		case len(parameters) == 0:
			return badRequest("this route has no parameters, but got %s", names.Quote(name))
		case !slices.Contains(parameters, name):
			return badRequest("this route has no parameter %s, only %s", names.Quote(name), strings.Join(parameters, ", "))
		case len(c.query[name]) > 1:
			return badRequest("the parameter %s can occur only once", name)
		}
	}
	if text := c.query.Get("wait"); c.query.Has("wait") {
		if c.wait, err = time.ParseDuration(text); err != nil || c.wait < 0 || c.wait > MaxWait {
			return badRequest("wait is %s, but must be a time such as 30s, of at most %v", names.Quote(text), MaxWait)
		}
	}
	return nil
}

// MaxPage is the greatest value of the parameter limit.
const MaxPage = 1000

// limit returns the query parameter "limit", or 0.
func (c *call) limit() (int, error) {
	if !c.query.Has("limit") {
		return 0, nil
	}
	n, err := strconv.Atoi(c.query.Get("limit"))
	if err != nil || n < 1 || n > MaxPage {
		return 0, badRequest("limit is %s, but must be a number from 1 to %d", names.Quote(c.query.Get("limit")), MaxPage)
	}
	return n, nil
}

// requestID returns the ID of the task for the header Idempotency-Key, or "" without that header.
// If the key is not a valid ID, the ID is a hash of the key.
func (c *call) requestID() (string, error) {
	keys := c.r.Header.Values("Idempotency-Key")
	if len(keys) == 0 {
		return "", nil
	}
	key := keys[0]
	isQuoted := len(key) >= 2 && key[0] == '"' && key[len(key)-1] == '"'
	if isQuoted { // the standard asks for quotes, which most clients omit
		key = key[1 : len(key)-1]
	}
	switch {
	case len(keys) > 1 || key == "":
		return "", badRequest("the header Idempotency-Key must have one value that is not empty")
	case names.ID.Valid(key):
		return key, nil
	}
	return fmt.Sprintf("key-%.16x", sha256.Sum256([]byte(key))), nil
}

// chooseID returns the ID that the request gives its task or job, or "". field is the value of the
// body's field "id".
func (c *call) chooseID(field string) (string, error) {
	id, err := c.requestID()
	if id != "" && field != "" && id != field {
		return "", badRequest("the field id and the header Idempotency-Key differ; use only one of them")
	}
	return cmp.Or(field, id), err
}

// await calls wait, which waits for the end of a task or job, for as long as the request asks. It
// is no error if that time passes. The farm already has the work of the request, so await first
// drops the body.
func (c *call) await(wait func(context.Context) error) error {
	c.dropBody()
	if c.wait == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.wait)
	defer cancel()
	if err := wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}

// answerLarge answers with what read returns, which can need much memory. It holds one unit of a
// budget meanwhile.
func (c *call) answerLarge(budget *namedBudget, read func() (any, error)) error {
	release, err := budget.take(c.ctx, c.token, 1)
	if err != nil {
		return err
	}
	defer release()
	answer, err := read()
	if err != nil {
		return err
	}
	return writeJSON(c.w, http.StatusOK, answer)
}

// decode reads the body into the struct to which v points.
func (c *call) decode(v any) error {
	if err := checkElements(c.body); err != nil {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(c.body))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(v)
	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return explainWrongType(typeErr)
	}
	switch {
	case errors.Is(err, io.EOF):
		return badRequest("the body is empty, but must be a JSON object")
	case err != nil:
		return badRequest("invalid request body: %.200s", strings.TrimPrefix(err.Error(), "json: "))
	case len(bytes.TrimSpace(c.body[decoder.InputOffset():])) > 0:
		return badRequest("the body continues after its JSON object")
	}
	return checkFieldsOnce(c.body)
}

// pointerEscapes undoes the escapes of a JSON pointer, which encoding/json leaves in the path of a
// field.
var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// explainWrongType returns the refusal of a value in the body. It names no type of Go, because the
// client does not see them.
func explainWrongType(err *json.UnmarshalTypeError) error {
	if err.Field == "" {
		return badRequest("the body is a JSON %s, but must be a JSON object", err.Value)
	}
	// The path can contain a key of the client, and the value the digits of a number.
	return badRequest("the field %.200s cannot be a JSON %.200s", pointerEscapes.Replace(err.Field), err.Value)
}

// renewWriteDeadline sets a new deadline for writing the answer, so the time for which the request
// has waited does not count.
func renewWriteDeadline(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(transferTimeout)) // a server without deadlines returns an error
}
