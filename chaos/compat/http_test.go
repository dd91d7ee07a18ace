package compat

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"farm/localfarm"
)

// openAPIFile describes the HTTP API. The tests of package httpapi prove that the server has
// exactly its routes, parameters and fields.
const openAPIFile = "docs/reference/openapi.yaml"

// The HTTP API has each route, parameter and field of the last release, with the same type. Its
// answers still have the fields that were always present, and its requests need nothing new. A
// deprecated field may go.
func TestReleasedRoutes(t *testing.T) {
	old := describeRoutes(t, releaseFile(t, openAPIFile))
	now := describeRoutes(t, readFile(t, filepath.Join("../..", openAPIFile)))
	old.offers.checkKeptIn(t, now.offers)
	for demand, owner := range now.demands {
		if old.offers[owner] && old.demands[demand] == "" {
			t.Errorf("requests of the last release can break: %s", demand)
		}
	}
}

// routes describes an HTTP API in sentences.
type routes struct {
	offers promises
	// demands has what a request must contain, each with the offer to which it belongs.
	demands map[string]string
}

func describeRoutes(t *testing.T, file []byte) *routes {
	t.Helper()
	doc, err := openapi3.NewLoader().LoadFromData(file)
	if err != nil {
		t.Fatal(err)
	}
	r := &routes{offers: promises{}, demands: map[string]string{}}
	prefix, err := doc.Servers.BasePath()
	if err != nil {
		t.Fatal(err)
	}
	for path, item := range doc.Paths.Map() {
		for method, op := range item.Operations() {
			route := method + " " + prefix + path
			r.offers[route] = true
			r.addParameters(route, item.Parameters)
			r.addParameters(route, op.Parameters)
			r.addBodies(route, op)
		}
	}
	return r
}

func (r *routes) addParameters(route string, list openapi3.Parameters) {
	for _, p := range list {
		name := fmt.Sprintf("%s: the %s parameter %s", route, p.Value.In, p.Value.Name)
		r.addValue(name, p.Value.Schema.Value, true)
		if p.Value.Required {
			r.demands[name+" is required"] = route
		}
	}
}

func (r *routes) addBodies(route string, op *openapi3.Operation) {
	if body := op.RequestBody; body != nil {
		if body.Value.Required {
			r.demands[route+": a body is required"] = route
		}
		for media, content := range body.Value.Content {
			r.addValue(route+": the request in "+media, content.Schema.Value, true)
		}
	}
	for status, response := range op.Responses.Map() {
		answer := route + ": the answer " + status
		r.offers[answer] = true
		for header := range response.Value.Headers {
			r.offers[answer+" has the header "+header] = true
		}
		for media, content := range response.Value.Content {
			r.addValue(answer+" in "+media, content.Schema.Value, false)
		}
	}
}

// addValue adds a value of a request or an answer, with all its parts.
func (r *routes) addValue(name string, s *openapi3.Schema, inRequest bool) {
	for _, part := range s.AllOf {
		r.addValue(name, part.Value, inRequest)
	}
	if len(s.AllOf) > 0 {
		return
	}
	offer := fmt.Sprintf("%s has the type %v", name, s.Type.Slice())
	r.offers[offer] = true
	for _, value := range s.Enum {
		r.offers[fmt.Sprintf("%s can be %v", name, value)] = true
	}
	for _, field := range s.Required {
		if inRequest {
			r.demands[name+" ."+field+" is required"] = offer
		} else {
			r.offers[name+" ."+field+" is always present"] = true
		}
	}
	for field, value := range s.Properties {
		if !value.Value.Deprecated {
			r.addValue(name+" ."+field, value.Value, inRequest)
		}
	}
	for _, element := range []*openapi3.SchemaRef{s.Items, s.AdditionalProperties.Schema} {
		if element != nil {
			r.addValue(name+" []", element.Value, inRequest)
		}
	}
}

// releasedRequests has a request for each route of release 0.3, with the status and a part of the
// answer. The requests go in this order to the farm of TestStoredWork.
var releasedRequests = []struct {
	method, path, body string
	status             int
	want               string
}{
	{"POST", "/v1/tasks?wait=1m", `{"id": "web", "source": "import \"fmt\"; fmt.Print(\"said\"); 6 * 7"}`, 201, `"value":42`},
	{"GET", "/v1/tasks/web/log", "", 200, `said`},
	{"GET", "/v1/tasks/saved?wait=1m", "", 200, `"value":42`},
	{"POST", "/v1/tasks", `{"id": "later", "source": "1", "delay": "1h"}`, 201, `"state":"queued"`},
	{"POST", "/v1/tasks/later/cancel?wait=1m", "", 200, `"state":"cancelled"`},
	{"GET", "/v1/tasks?state=cancelled&queue=default&limit=1", "", 200, `"tasks":[{"id":"later"`},
	{"GET", "/v1/jobs/prog-waits?wait=1m", "", 200, `"call":"Shout"`},
	{"GET", "/v1/jobs/prog-done/results?limit=1", "", 200, `"input":"in/a.txt","value":2`},
	{"PUT", "/v1/namespaces/sum/variables/more", `10`, 204, ``},
	{"POST", "/v1/namespaces/sum/exec", `total += int(more); total`, 201, `"value":200015`},
	{"GET", "/v1/namespaces/sum/variables/total", "", 200, `"value":200015`},
	{"GET", "/v1/tasks/nobody", "", 404, `{"error":{"kind":"not-found"`},
	{"GET", "/livez", "", 200, `ok`},
	{"GET", "/readyz", "", 200, `ok`},
	{"GET", "/metrics", "", 200, "\nfarm_"},
}

// checkRoutes sends releasedRequests with a token of the release.
func checkRoutes(t *testing.T, farm *dev) {
	nodes, err := localfarm.Attach(t.Context(), filepath.Join(farm.dir, ".farm"))
	if err != nil {
		t.Fatal(err)
	}
	defer nodes.Release()
	for _, r := range releasedRequests {
		request, err := http.NewRequestWithContext(t.Context(), r.method, "http://"+nodes.HTTP[0]+r.path, strings.NewReader(r.body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", "Bearer "+readText(t, farm.dir, "cells.token"))
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(answer.Body)
		_ = answer.Body.Close()
		if err != nil || answer.StatusCode != r.status || !strings.Contains(string(body), r.want) {
			t.Errorf("%s %s: the answer is %d %.500s (%v), not %d with %s", r.method, r.path, answer.StatusCode, body, err, r.status, r.want)
		}
	}
}
