package httpapi

import (
	"net/http"
	"strings"
	"testing"
)

func TestWrongTypesInABody(t *testing.T) {
	long := strings.Repeat("k", 1000)
	for body, want := range map[string]string{
		`[]`:                         "the body is a JSON array, but must be a JSON object",
		`"1"`:                        "the body is a JSON string, but must be a JSON object",
		`{"inputs":{"a":[1]}}`:       "the field inputs cannot be a JSON object",
		`{"inputs": 1,"call":"F"}`:   "the field inputs cannot be a JSON number",
		`{"call":"F","inputs":"[]"}`: "the field inputs cannot be a JSON string",
		`{"timeout":30}`:             "the field timeout cannot be a JSON number",
		`{"retries":1.5}`:            "the field retries cannot be a JSON number 1.5",
		`{"command":["sleep",1]}`:    "the field command.1 cannot be a JSON number",
		`{"labels":{"a/b~1":true}}`:  "the field labels.a/b~1 cannot be a JSON bool",
		`{"env":{"` + long + `":1}}`: "the field env." + long[:196] + " cannot be a JSON number",
	} {
		for _, request := range []any{new(Submission), new(JobStart)} {
			c := &call{body: []byte(body)}
			err := c.decode(request)
			if err == nil || err.Error() != want || statusOf(err) != http.StatusBadRequest {
				t.Errorf("%.40s as %T: got %v, want %s", body, request, err, want)
			}
		}
	}
}

func TestNullIsNoListOfInputs(t *testing.T) {
	var request JobStart
	c := &call{body: []byte(`{"inputs":null}`)}
	check(t, c.decode(&request))
	if request.Inputs != nil {
		t.Errorf("the inputs are %s", request.Inputs)
	}
}
