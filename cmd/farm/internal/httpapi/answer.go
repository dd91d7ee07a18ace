package httpapi

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"

	"farm/cmd/farm/internal/view"
	"farm/internal/base/text/plainjson"
)

// writeJSON sends an answer. It writes nothing if it returns an error.
func writeJSON(w http.ResponseWriter, status int, v any) error {
	var large largeValues
	body, err := plainjson.Marshal(large.extractAll(v))
	if err != nil {
		return err
	}
	pieces := large.splice(append(body, '\n'))
	size := 0
	for _, piece := range pieces {
		size += len(piece)
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(size))
	renewWriteDeadline(w)
	w.WriteHeader(status)
	for _, piece := range pieces {
		_, _ = w.Write(piece) // the client notices a short answer by its length
	}
	return nil
}

// largeValues keeps the large results and variables of an answer away from encoding/json, which
// would need four times their size. extractAll replaces them by a placeholder before the answer is
// encoded, and splice puts them back afterwards.
type largeValues struct {
	placeholder json.RawMessage // a random text that stands for each value
	values      [][]byte        // in the order of the answer
}

// extractAll returns a copy of an answer that has the placeholder in place of each large value.
func (l *largeValues) extractAll(answer any) any {
	switch a := answer.(type) {
	case view.VariableJSON:
		l.extract(&a.Value)
		return a
	case view.ReadJSON:
		l.extract(&a.Value)
		return a
	case view.TaskJSON:
		l.extract(&a.Value)
		a.Results = slices.Clone(a.Results)
		for i := range a.Results {
			l.extract(&a.Results[i])
		}
		return a
	case ResultPage:
		a.Results = slices.Clone(a.Results)
		for i := range a.Results {
			l.extract(&a.Results[i].Value)
		}
		return a
	}
	return answer
}

// extract replaces a value by the placeholder if the value is large and can be sent as it is.
func (l *largeValues) extract(value *json.RawMessage) {
	if len(*value) <= smallValueBytes || bytes.IndexByte(*value, '\n') >= 0 || !json.Valid(*value) {
		return // encoding/json keeps the answer on one line, or reports the error
	}
	if l.placeholder == nil {
		l.placeholder = strconv.AppendQuote(nil, rand.Text())
	}
	l.values = append(l.values, *value)
	*value = l.placeholder
}

// splice returns the pieces of an encoded answer, with the values in place of the placeholders.
func (l *largeValues) splice(rest []byte) (pieces [][]byte) {
	for _, value := range l.values {
		before, after, _ := bytes.Cut(rest, l.placeholder)
		pieces = append(pieces, before, value)
		rest = after
	}
	return append(pieces, rest)
}
