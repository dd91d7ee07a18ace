package httpapi

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/cmd/farm/internal/view"
	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

func TestJobs(t *testing.T) {
	tier.Nightly(t)
	f := startFarm(t, localfarm.ClusterOptions{Nodes: 1})
	for _, test := range []struct {
		name string
		run  func(*testing.T, user)
	}{
		{"cells", testJobOfCells}, {"life", testLifeOfAJob}, {"pipeline", testPipeline}, {"files", testJobWithFiles}, {"mistakes", testWrongJobs},
		{"edges", testEdgesOfJobs}, {"kept settings", testKeptSettings}, {"declared fold", testFoldFromItsNamespace}, {"continued", testContinuedJobOutlivesItsFirstMap},

		{"files of the node", testFilesOfTheNode}, {"rights", testRightsToJobs}, {"pages", testPagesOfJobs}, {"broken connections", testBrokenConnections},
		{"role before body", testRoleBeforeBody}, {"slow senders", testSlowSenders}, {"large bodies", testLargeBodies},
		{"large results", testResultsReserveMemory}, {"large variables", testVariablesReserveMemory},
		{"repeated keys", testRepeatedKeys}, {"raised limits", testRaisedLimits}, {"verdicts", testVerdicts}, {"hearing", testHearing}, {"linger", testLinger},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(t, f.user(t, 0)) })
	}
}

// pack returns an archive with names and contents in turn. Scripts are executable.
func pack(t *testing.T, files ...string) string {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for f := range slices.Chunk(files, 2) {
		h := &tar.Header{Name: f[0], Size: int64(len(f[1])), Mode: 0o644}
		if strings.HasPrefix(f[1], "#!") {
			h.Mode = 0o755
		}
		check(t, w.WriteHeader(h))
		must(io.WriteString(w, f[1]))(t)
	}
	check(t, w.Close())
	return b.String()
}

func unpack(t *testing.T, archive string) map[string]string {
	files := map[string]string{}
	for r := tar.NewReader(strings.NewReader(archive)); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		check(t, err)
		files[h.Name] = string(must(io.ReadAll(r))(t))
	}
}

func (u user) archives() user { return u.with("Content-Type", archiveType) }

func testJobOfCells(t *testing.T, u user) {
	const source = `import "farm"
func Label(n int) string { b, _ := farm.ReadFile("unit"); return farm.Arg("sign") + string(rune('0'+n)) + string(b) }
var all string
func Add(s string) string { all += s; return all }`
	start := func(fields, unit string) string {
		return pack(t, "unit", unit, jobStartName, cell(source, `"id":"labels","call":"Label","fold_namespace":"labels","fold_call":"Add","concurrency":1`, fields))
	}
	const same = `"inputs":[1,2,3],"args":{"sign":"+"},"retries":1`
	for range 2 {
		job := decode[view.JobJSON](t, u.archives().send("POST jobs?wait=2m", start(same, "m"), 201, `"state":"succeeded"`, `"concurrency":1`, `"done":3`))
		u.send("GET tasks/"+strings.ReplaceAll(job.LastFold, "/", "%2F"), "", 200, `"value":"+1m+2m+3m"`)
	}
	for _, other := range []string{
		start(same, "s"), start(strings.Replace(same, "3]", "4]", 1), "m"), start(strings.Replace(same, ",3]", "]", 1), "m"),
		start(strings.Replace(same, "3]", "3,4]", 1), "m"), start(strings.Replace(same, "+", "-", 1), "m"), start(same+`,"priority":1`, "m"),
	} {
		u.archives().send("POST jobs", other, 409)
	}
	u.send("GET jobs?state=succeeded&limit=1", "", 200, `"id":"labels"`)
	u.send("GET jobs/labels/files", "", 409, "keeps no files")
	u.send("POST jobs/labels/retry", "", 409, "no failed inputs")
}

func testPipeline(_ *testing.T, u user) {
	const source = `func Twice(n int) int { return 2 * n }
func Count(all []int) int { return len(all) }`
	u.send("POST jobs", `{"id":"stage1","command":["echo","{}"],"inputs":[1,2]}`, 201)
	for range 2 {
		u.send("POST jobs", cell(source, `"id":"stage2","call":"Twice","from":["stage1"]`), 201, `"from":["stage1"]`)
	}
	u.send("POST jobs", cell(source, `"call":"Count","from":["stage2"]`), 400, "int does not fit []int")
	u.send("POST jobs", `{"command":["cat"],"from":["stage1"],"inputs":[1]}`, 400, "cannot have inputs")
	u.send("POST jobs?wait=2m", `{"id":"stage3","command":["cat"],"from_all":["stage2"],"after":["stage1"]}`, 201, `"state":"succeeded"`)
	u.send("GET jobs/stage3/results", "", 200, `"value":"2\n4\n"`)

	// The retry of a job that has succeeded reaches its later stages, and its repetition does
	// nothing.
	u.send("POST jobs/stage1/retry", "", 409, "no failed inputs")
	u.send("POST jobs?wait=2m", `{"id":"stage4","command":["false"],"from":["stage1"]}`, 201, `"state":"failed"`)
	for range 2 {
		u.with("Idempotency-Key", "stages").send("POST jobs/stage1/retry", "", 200)
		u.send("GET jobs/stage4?wait=2m", "", 200, `"state":"failed"`, `"retries":1`)
	}
}

func testLifeOfAJob(_ *testing.T, u user) {
	const waiting = `{"handler":"absent","inputs":[1,2]}`
	keyed := u.with("Idempotency-Key", "life")
	keyed.send("POST jobs", waiting, 201, `"id":"life"`, `"state":"running"`)
	u.send("DELETE jobs/life", "", 409)
	u.send("POST jobs/life/cancel?wait=2m", "", 200, `"state":"cancelled"`)
	u.send("POST jobs/life/retry", `{"cpus":1}`, 200, `"state":"running"`)
	u.send("POST jobs/life/cancel?wait=2m", "", 200, `"state":"cancelled"`)
	keyed.send("POST jobs", waiting, 201, `"state":"cancelled"`)
	u.send("POST jobs", `{"id":"life",`+waiting[1:], 201, `"state":"running"`)
	u.send("POST jobs/life/cancel?wait=2m", "", 200, `"state":"cancelled"`)
	u.send("DELETE jobs/life", "", 204)
	u.send("GET jobs/life", "", 404)

	keyed.send("POST jobs?wait=2m", `{"command":["test","{}","!=","1"],"inputs":[0,1,2,3],"concurrency":1,"stop_after":1}`, 201, `"state":"cancelled"`, `"done":1`)
	u.send("GET jobs/life/results", "", 200, `"state":"failed","input":1,"error":{"kind":"exit"`)

	u.send("POST jobs?wait=2m", `{"id":"slow","command":["sleep","{}"],"inputs":[0.3],"timeout":"1ms"}`, 201, `"state":"failed"`)
	u.send("POST jobs?wait=2m", `{"command":["true","{}"],"inputs":[0],"speculate":true}`, 201, `"state":"succeeded"`)
	u.send("POST jobs/slow/retry?wait=2m", `{"timeout":"2m"}`, 200, `"state":"succeeded"`)
}

func testJobWithFiles(t *testing.T, u user) {
	large := strings.Repeat("0123456789", 500_000) // more than another request can have
	const script = "#!/bin/sh\nset -e\ntest $(ls in | wc -l) = 1\ncat head $1 >$(basename $1).out\necho $1 >last\ntest -s $1\n"
	start := func(a string) string {
		return pack(t, "./in/a", a, "in/b", large, "in/c", "", "run", script, "head", "> ",
			jobStartName, `{"id":"copy","command":["./run","{}"],"files":["in/a","in/b","in/c"],"keep_files":true}`)
	}
	for range 2 {
		u.archives().send("POST jobs?wait=2m", start("one"), 201, `"state":"failed"`, `"done":2`)
	}
	u.archives().send("POST jobs", start("two"), 409)
	want := map[string]string{"a.out": "> one", "b.out": "> " + large, "last": "in/a\n", tasks.ConflictFolder + "/input-1/last": "in/b\n"}
	if got := unpack(t, u.send("GET jobs/copy/files", "", 200)); !maps.Equal(got, want) {
		t.Errorf("the archive has %v, or wrong contents", slices.Sorted(maps.Keys(got)))
	}

	u.archives().send("POST jobs?wait=2m", pack(t, "x", "1", "y", "2", "z", "3",
		jobStartName, `{"id":"pairs","command":["cat {left} {right}; ls | wc -l | tr -d ' '"],"shell":true,"attach":["left","right"],"inputs":[{"left":"x","right":"y"},{"left":"z","right":"z"}]}`), 201)
	u.send("GET jobs/pairs/results", "", 200, `"value":"122\n"`, `"value":"331\n"`)

	u.send("POST jobs?wait=2m", `{"id":"broken","command":["echo {} >log; false"],"shell":true,"inputs":[7],"keep_failed_files":true}`, 201, `"state":"failed"`)
	if got := unpack(t, u.send("GET jobs/broken/files", "", 200)); got[tasks.FailedFolder+"/input-0/log"] != "7\n" {
		t.Errorf("the failed run has the files %q", got)
	}

	const absolute = `{"command":["echo {} /data/ref"],"shell":true,"inputs":[1],"reuse":true}`
	u.send("POST jobs?wait=2m", absolute, 201, `"code":"unfollowed"`, `[\"/data/ref\"]`)
	for job, programs := range map[string]string{
		`{"command":["expr","{}"],"inputs":[1,2],"reuse":true}`:                     `[\"expr\"]`,
		`{"command":["echo | {}"],"shell":true,"inputs":["cat","wc"],"reuse":true}`: `[\"cat\" \"wc\"]`,
	} {
		if answer := u.send("POST jobs?wait=2m", job, 201, `"state":"succeeded"`); strings.Contains(answer, "warnings") {
			t.Errorf("a job that has reused nothing gets %s", answer)
		}
		u.send("POST jobs?wait=2m", job, 201, `"code":"unfollowed"`, programs)
	}

	u.send("POST jobs", `{"id":"held","command":["true"],"inputs":[1],"labels":{"no":"worker"},"keep_files":true}`, 201)
	u.send("GET jobs/held/files?wait=10ms", "", 409, "not ended")
	u.send("POST jobs/held/cancel", "", 200)
	if got := unpack(t, u.send("GET jobs/held/files?wait=2m", "", 200)); len(got) > 0 {
		t.Errorf("a cancelled job has the files %v", got)
	}
}

func testWrongJobs(t *testing.T, u user) {
	before := u.send("GET jobs", "", 200)
	for body, cause := range map[string]string{
		`{"inputs":[1]}`: "nothing to run",
		`{"source":"func F(int) {}","inputs":[1]}`:          "nothing to run",
		`{"call":"F","inputs":[1]}`:                         "needs source",
		`{"handler":"h"}`:                                   "no inputs",
		`{"handler":"h","inputs":[1],"queue":"a b"}`:        "queue",
		`{"handler":"h","inputs":[1],"max_failures":-2}`:    "use 0 to",
		`{"handler":"h","inputs":[1],"stop_after":1000000}`: "lower stop_after",
		`{"command":["echo","{a}"],"inputs":[{"a":1},{}]}`:  "input 1",
		`{"handler":"h","inputs":[1],"delay":"1h"}`:         "field delay",
		`{"handler":"h","inputs":[1],"unique":"u"}`:         "field unique",
		`{"handler":"h","inputs":[1],"retries":-1}`:         "etries",
		`{"handler":"h","inputs":[1],"engine":"vm"}`:        "needs source",
		`{"handler":"h","inputs":[1],"keep_files":true}`:    "files",
		`{"handler":"h","inputs":[1],"fold_call":"F"}`:      "needs both",
		`{"handler":"h","inputs":[1],"source":"1"}`:         "only for a fold",
		`{"handler":"h","files":["a"]}`:                     "only a command",
		`{"command":["true"],"inputs":[1],"files":["a"]}`:   "cannot have inputs",
		`{"command":["true"],"inputs":[1],"attach":["a"]}`:  "objects",
	} {
		u.send("POST jobs", body, 400, cause)
	}
	const job = `{"command":["true"],"inputs":[1]}`
	var link bytes.Buffer
	check(t, tar.NewWriter(&link).WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: "a", Linkname: "b"}))
	for body, cause := range map[string]string{
		job:                              "not an uncompressed tar archive",
		pack(t, "a", "1"):                "lacks the file job.json",
		link.String():                    "not a regular file",
		pack(t, jobStartName, job)[:520]: "ends within",
		pack(t, jobStartName, job, "a", "1", "./a", "2"):                           "twice",
		pack(t, jobStartName, job, "../a", "1"):                                    "invalid name",
		pack(t, jobStartName, job, "/a", "1"):                                      "invalid name",
		pack(t, jobStartName, job, "a", "1", "a/b", "2"):                           "a/b",
		pack(t, jobStartName, job, "a", "1")[:1024]:                                "ends early",
		pack(t, "run", "true", jobStartName, `{"command":["./run"],"inputs":[1]}`): "not executable",
	} {
		u.archives().send("POST jobs", body, 400, cause)
	}
	u.archives().send("POST tasks", strings.Repeat(" ", 5<<20), 413)
	u.send("POST jobs", strings.Repeat(" ", 5<<20), 413)
	if after := u.send("GET jobs", "", 200); strings.Count(after, `"id"`) != strings.Count(before, `"id"`) {
		t.Errorf("a refused request has left a job: %s", after)
	}
}

func testEdgesOfJobs(t *testing.T, u user) {
	u.send("POST jobs?wait=2m", `{"handler":"h","inputs":[]}`, 201, `"state":"succeeded"`)
	u.send("POST tasks", `{"command":["cat"],"input":"text"}`, 400, "does not get the field input")

	stopped := u.send("POST jobs?wait=2m", `{"command":["false"],"inputs":[1,2],"max_failures":0}`, 201, `"max_failures":0`, "than max_failures 0 allows")
	must(u.farm.OpenJob(t.Context(), tasks.JobSpec{ID: "open"}))(t)
	open := u.send("GET jobs/open", "", 200, "repeat its request with the field id")
	must(u.farm.JobHandle("open").Cancel(t.Context()))(t)
	for _, answer := range []string{stopped, open, u.send("GET jobs/open/results", "", 200), u.send("POST jobs/open/retry", "", 409)} {
		if strings.Contains(answer, " --") || strings.Contains(answer, `"--`) {
			t.Errorf("an answer names a flag: %s", answer)
		}
	}

	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, name := range []string{"./", "out/", "out/plots/", "in/"} {
		check(t, w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name}))
	}
	b.WriteString(pack(t, "in/a", "1", jobStartName, `{"id":"folders","command":["ls","-d","out/plots","{}"],"files":["in/a"]}`))
	u.archives().send("POST jobs?wait=2m", b.String(), 201, `"state":"succeeded"`)
}

// A path in a request never names a file of the node.
func testFilesOfTheNode(t *testing.T, u user) {
	secret := filepath.Join(t.TempDir(), "secret")
	check(t, os.WriteFile(secret, []byte("#!/bin/sh\necho found"), 0o755))
	climbing := strings.Repeat("../", 20) + secret[1:]
	for _, path := range []string{secret, climbing, "./jobs_test.go"} {
		u.send("POST jobs", fmt.Sprintf(`{"command":["cat","{}"],"files":[%q]}`, path), 400)
		u.send("POST jobs", fmt.Sprintf(`{"command":["cat","{f}"],"attach":["f"],"inputs":[{"f":%q}]}`, path), 400)
	}
	// The command could take a changed input for the file that its job has written over it.
	own := string(must(os.ReadFile("log.go"))(t))
	edit := func(input string) string {
		return pack(t, "log.go", input, "own", own, jobStartName, `{"id":"edit","command":["cp","own","{}"],"files":["log.go"],"keep_files":true}`)
	}
	u.archives().send("POST jobs?wait=2m", edit("first"), 201, `"state":"succeeded"`)
	u.archives().send("POST jobs", edit("second"), 409)

	u.send("POST jobs", fmt.Sprintf(`{"command":[%q],"inputs":[1]}`, climbing), 400, "not among the supplied files")
	job := decode[view.JobJSON](t, u.send("POST jobs?wait=2m", fmt.Sprintf(`{"command":["true; %s {}"],"shell":true,"inputs":[1]}`, climbing), 201))
	if job.SharedBytes != 0 {
		t.Errorf("the job has %d bytes of the node's files", job.SharedBytes)
	}
}

func testRightsToJobs(t *testing.T, u user) {
	as := func(o tasks.TokenOptions) user {
		token, _, err := u.farm.CreateToken(t.Context(), o)
		check(t, err)
		return u.with("Authorization", "Bearer "+token)
	}
	const job = `{"id":"owned","command":["true"],"inputs":[1],"keep_files":true}`
	reader, team := as(tasks.TokenOptions{Role: tasks.RoleRead}), as(tasks.TokenOptions{Role: tasks.RoleRun, Namespaces: []string{"team*"}})
	reader.send("POST jobs", job, 403)
	team.send("POST jobs", job, 403)
	u.send("POST jobs?wait=2m", job, 201, `"state":"succeeded"`)
	reader.send("GET jobs/owned/files", "", 200)
	for _, request := range []string{"POST jobs/owned/cancel", "POST jobs/owned/retry", "DELETE jobs/owned"} {
		reader.send(request, "", 403)
		team.send(request, "", 403)
	}
	team.send("GET jobs/owned/files", "", 403)
	team.send("GET jobs", "", 200, `"jobs":[]`)

	// A job that is denied its queue does not exist, and leaves the variables of its fold alone.
	const sum = "var total int\nfunc F(n int) int { return n }\nfunc Add(n int) { total += n }"
	const fold = `"call":"F","fold_namespace":"queued","fold_call":"Add","inputs":[1,2]`
	limited := as(tasks.TokenOptions{Role: tasks.RoleRun, Queues: []string{"default"}})
	limited.send("POST jobs?wait=2m", cell(sum, fold), 201, `"state":"succeeded"`)
	limited.send("POST jobs", cell(sum, fold, `"id":"denied","queue":"other"`), 403, "other")
	u.send("GET jobs/denied", "", 404)
	u.send("GET tasks/denied.begin", "", 404)

	// A refused retry changes nothing.
	u.send("POST jobs?wait=2m", `{"id":"stopped","command":["false"],"inputs":[1,2],"stop_after":1}`, 201, `"state":"cancelled"`)
	as(tasks.TokenOptions{Role: tasks.RoleRun}).send("POST jobs/stopped/retry", "", 403, "may not run commands")
	u.send("GET jobs/stopped", "", 200, `"state":"cancelled"`)
}

// Paging shows each job once, although the reader removes those that it has seen and others add new
// ones.
func testPagesOfJobs(t *testing.T, u user) {
	start := func(id string) {
		u.send("POST jobs?wait=2m", `{"id":"`+id+`","command":["true"],"inputs":[1]}`, 201, `"state":"succeeded"`)
	}
	for n := range 5 {
		start(fmt.Sprint("page", n))
	}
	var seen []string
	for cursor, more := "", true; more; more = cursor != "" {
		page := decode[JobList](t, u.send("GET jobs?limit=2&cursor="+cursor, "", 200))
		for _, job := range page.Jobs {
			if strings.HasPrefix(job.ID, "page") {
				seen = append(seen, job.ID)
				u.send("DELETE jobs/"+job.ID, "", 204)
				start(job.ID + "new")
			}
		}
		cursor = page.Next
	}
	if want := []string{"page4", "page3", "page2", "page1", "page0"}; !slices.Equal(seen, want) {
		t.Errorf("the pages have %v, want %v", seen, want)
	}
	u.send("GET jobs?cursor=x", "", 400, "cursor")
}

// Half a request starts nothing. A whole one starts the whole job, although its sender leaves at
// once.
func testBrokenConnections(t *testing.T, u user) {
	const inputs = 3000
	body := pack(t, jobStartName, `{"id":"left","handler":"absent","inputs":[0`+strings.Repeat(",0", inputs-1)+"]}")
	dial := func(sent int) net.Conn {
		conn := must(net.Dial("tcp", u.farm.nodes.HTTPAddrs()[0]))(t)
		must(fmt.Fprintf(conn, "POST /v1/jobs HTTP/1.1\r\nHost: localhost\r\nAuthorization: %s\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s",
			u.header.Get("Authorization"), archiveType, len(body), body[:sent]))(t)
		return conn
	}
	half := dial(len(body) - 1).(*net.TCPConn)
	defer half.Close()
	check(t, half.CloseWrite())
	_, _ = io.Copy(io.Discard, half) // the node has then handled the request
	u.send("GET jobs/left", "", 404)

	whole := dial(len(body))
	var job *tasks.Job
	for job == nil {
		job, _ = u.farm.JobHandle("left").Get(t.Context())
	}
	check(t, whole.Close())
	for job.State == "open" {
		job = must(u.farm.JobHandle("left").Get(t.Context()))(t)
	}
	if job.State != "running" || job.Inputs != inputs {
		t.Errorf("the job is %s, with %d inputs", job.State, job.Inputs)
	}
}
