package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"

	"farm/localfarm"
	"farm/tasks"
)

// patience limits each wait of a test.
const patience = 2 * time.Minute

var testDir string

func TestMain(m *testing.M) {
	var err error
	if testDir, err = os.MkdirTemp("", "farm-httpapi-"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(testDir)
	openapi3filter.RegisterBodyDecoder(archiveType, openapi3filter.FileBodyDecoder)
	if err := os.Setenv("FARM_CONFIG_DIR", testDir); err != nil {
		panic(err)
	}
	m.Run()
}

var farmBinary = sync.OnceValues(func() (string, error) { return localfarm.Build(testDir) })

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// must is check for a call with a result: must(f())(t).
func must[T any](value T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		check(t, err)
		return value
	}
}

// testFarm is a farm of real nodes.
type testFarm struct {
	*tasks.Client
	nodes *localfarm.Cluster
	doc   *openapi3.T
}

func startFarm(t *testing.T, o localfarm.ClusterOptions) *testFarm {
	o.Dir, o.Binary = filepath.Join(t.TempDir(), "data"), must(farmBinary())(t)
	if o.Args == nil {
		o.Args = []string{"--slots", "2"}
	}
	f := &testFarm{nodes: must(localfarm.Start(context.Background(), o))(t), doc: loadOpenAPI(t)}
	t.Cleanup(func() { _ = f.nodes.Stop() })
	f.Client = must(tasks.Options{Token: f.nodes.Token(), NoToken: o.Open, Timeout: patience}.Dial(t.Context(), f.nodes.Addrs()...))(t)
	t.Cleanup(func() { f.Close() })
	return f
}

// user sends requests to one node.
type user struct {
	t      *testing.T
	farm   *testFarm
	node   int
	header http.Header
}

func (f *testFarm) user(t *testing.T, node int) user {
	u := user{t, f, node, http.Header{}}
	if token := f.nodes.Token(); token != "" {
		return u.with("Authorization", "Bearer "+token)
	}
	return u
}

// with returns a user who sends another header, or omits it if value is empty.
func (u user) with(name, value string) user {
	u.header = u.header.Clone()
	u.header.Set(name, value)
	if value == "" {
		u.header.Del(name)
	}
	return u
}

// open sends a request such as "GET tasks".
func (u user) open(request, body string) *http.Response {
	u.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r := must(http.NewRequestWithContext(u.t.Context(), method, "http://"+u.farm.nodes.HTTPAddrs()[u.node]+Prefix+path, strings.NewReader(body)))(u.t)
	r.Header, r.Host, r.Close = u.header, u.header.Get("Host"), true
	return must((&http.Client{Timeout: patience}).Do(r))(u.t)
}

// send returns the body of the answer to a request. The answer must have the status, contain the
// parts, and agree with the OpenAPI file.
func (u user) send(request, body string, status int, parts ...string) string {
	u.t.Helper()
	answer := u.open(request, body)
	defer answer.Body.Close()
	got := must(io.ReadAll(answer.Body))(u.t)
	if answer.StatusCode != status {
		u.t.Fatalf("%s: status %d, not %d: %.500s", request, answer.StatusCode, status, got)
	}
	for _, part := range parts {
		if !bytes.Contains(got, []byte(part)) {
			u.t.Errorf("%s: the answer lacks %s: %.500s", request, part, got)
		}
	}
	if route := u.farm.routeOf(answer.Request); route != nil {
		check(u.t, openapi3filter.ValidateResponse(u.t.Context(), &openapi3filter.ResponseValidationInput{
			RequestValidationInput: &openapi3filter.RequestValidationInput{Request: answer.Request, Route: route},
			Status:                 status, Header: answer.Header, Body: io.NopCloser(bytes.NewReader(got)),
		}))
	} else if status < http.StatusBadRequest {
		u.t.Errorf("the OpenAPI file lacks %s", request)
	}
	return string(got)
}

// routeOf returns the operation of the OpenAPI file for a request, or nil.
func (f *testFarm) routeOf(r *http.Request) *routers.Route {
	for path, item := range f.doc.Paths.Map() {
		mux := http.NewServeMux()
		mux.Handle("/v1"+path, http.NotFoundHandler())
		if _, pattern := mux.Handler(r); pattern != "" && item.GetOperation(r.Method) != nil {
			return &routers.Route{Spec: f.doc, Path: path, PathItem: item, Method: r.Method, Operation: item.GetOperation(r.Method)}
		}
	}
	return nil
}

func decode[T any](t *testing.T, text string) (v T) {
	t.Helper()
	check(t, json.Unmarshal([]byte(text), &v))
	return v
}

// cell returns the body that submits a cell. fields are further members of the JSON object.
func cell(source string, fields ...string) string {
	quoted, _ := json.Marshal(source) // a text always has JSON
	return "{" + strings.Join(append(fields, `"source":`+string(quoted)), ",") + "}"
}
