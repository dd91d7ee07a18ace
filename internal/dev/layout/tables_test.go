package layout

// place lists the farm packages that a package can import. Patterns are paths in this
// module, and "x/..." means x and all packages below it. Every test can also import internal/dev.
type place struct {
	pkg   string
	uses  []string
	tests []string // additional packages that its tests can import
}

// shared returns the groups of internal that clients, nodes and workers all use, and further patterns.
func shared(more ...string) []string {
	return append(more, "api", "internal/chunk/...", "internal/credential", "internal/base/...", "internal/nsimport", "internal/resources/...",
		"internal/taskopts/...", "internal/wire/...", "internal/work/...", "internal/command/...",
		"internal/run/arguments", "internal/run/checkpoint", "internal/run/jobcode", "internal/run/overlay", "internal/run/subtask")
}

// front is the folder of the interfaces. They serve the command, but know nothing of its flags.
const front = "cmd/farm/internal/front/"

// floors lists the folders of internal, from the lowest floor to the highest. Code imports only from its own floor and those
// below. The first folder of a floor takes new packages. Most others keep their paths, because released signatures have their types.
var floors = [][]string{
	{"base", "program", "wire"},
	{"work", "credential", "nsimport", "resources", "tables", "taskopts"},
	{"command"},
	{"run", "chunk", "leaderstream"},
}

// groups narrows the imports of each group of packages in internal. An exception for a single package
// comes before the rule of its group.
var groups = []place{
	{pkg: "internal/base/sys/...", uses: []string{"internal/base/sys/..."}, tests: []string{"internal/credential"}},
	{pkg: "internal/base/net/...", uses: []string{"internal/base/net/...", "internal/base/sys/filelock"}},
	{pkg: "internal/base/cron", uses: []string{"internal/base/zones"}},
	{pkg: "internal/base/zones/...", uses: []string{"internal/base/zones"}},
	{pkg: "internal/base/lookahead"},
	{pkg: "internal/base/userpackage"},
	{pkg: "internal/wire/bulk", uses: []string{"api"}},
	{pkg: "internal/run/overlay", uses: []string{"scheduler", "internal/chunk", "internal/base/sys/budget"}},
	{pkg: "internal/wire/changes", uses: []string{"internal/wire", "internal/base/sys/gcpace"}},
	{pkg: "internal/wire/...", uses: []string{"internal/wire"}},
	{pkg: "internal/nsimport/..."},
	{pkg: "internal/program/schema"},
	{pkg: "internal/program/unsent"},
	{pkg: "internal/program/numbers", tests: []string{"namespace/value"}},
	{pkg: "internal/base/text", uses: []string{"api", "internal/wire/bulk"}},
	{pkg: "internal/base/text/directjson", uses: []string{"internal/base/text/plainjson", "internal/base/userpackage"}, tests: []string{"namespace/value"}},
	{pkg: "internal/base/text/...", uses: []string{"internal/base/text/celljson", "internal/base/text/unicode15", "internal/base/text/jsonfields"}},
	{pkg: "internal/credential/...", uses: []string{"internal/base/net/...", "internal/base/sys/..."}},
	{pkg: "internal/resources/...", uses: []string{"internal/resources", "internal/work/names", "internal/base/sys/mountinfo"}},
	{pkg: "internal/chunk/transfer", uses: []string{"api", "internal/chunk", "internal/chunk/chunkdir", "internal/base/sys/failpoint", "internal/base/sys/headroom", "internal/taskopts/batches", "internal/base/text", "internal/wire/bulk", "internal/command/argv"}},
	{pkg: "internal/chunk/bundle", uses: []string{"internal/base/sys/datafolder", "internal/base/sys/filelock", "internal/base/sys/usercache",
		"internal/base/text/advice", "internal/wire"}},
	{pkg: "internal/chunk/chunkdir", uses: []string{"internal/chunk", "internal/base/sys/..."}},
	{pkg: "internal/chunk/...", uses: []string{"internal/wire"}},
	{pkg: "internal/taskopts/...", uses: []string{"api", "internal/resources", "internal/work/label"}},
	{pkg: "internal/run/arguments", uses: []string{"internal/tables/records", "internal/command/argv", "internal/wire/...", "internal/base/text/plainjson"}},
	{pkg: "internal/run/checkpoint", uses: []string{"namespace/value"}},
	{pkg: "internal/run/jobcode", uses: shared("internal/tables/records", "namespace", "engine/cell")},
	{pkg: "internal/run/subtask", uses: shared("namespace", "engine/cell")},
	{pkg: "internal/run/kindtest", tests: shared("embedded", "tasks", "internal/run/agent/...", "internal/leaderstream")},
	{pkg: "internal/work/slow", uses: []string{"api", "internal/wire/changes"}},
	{pkg: "internal/work/round", uses: []string{"internal/wire", "internal/wire/frame"}},
	{pkg: "internal/work/wave", uses: []string{"internal/wire", "internal/wire/frame"}},
	{pkg: "internal/work/...", uses: []string{"api", "internal/work/..."}},
	{pkg: "internal/command/...", uses: []string{"api", "internal/command/...", "internal/work/...", "internal/base/sys/...", "internal/base/text/advice", "internal/base/text/jsonfields"}},
	{pkg: "internal/run/sandbox/launcher", uses: []string{"internal/run/sandbox/restrict", "internal/run/sandbox/role", "internal/wire"}},
	{pkg: "internal/run/sandbox/...", uses: []string{"internal/run/sandbox/...", "internal/base/sys/timerslack", "internal/work/kinds"}},
	{pkg: "internal/run/program/...", uses: shared("internal/run/program/...", "internal/program/numbers", "internal/program/unsent", "internal/program/schema", "engine/typeinfo/packages", "namespace/value"), tests: []string{"engine/cell", "namespace"}},
	{pkg: "internal/leaderstream/...", uses: shared("internal/leaderstream", "internal/leaderstream/relay")},
	{pkg: "internal/run/agent/...", uses: shared("internal/run/agent/...", "internal/leaderstream")},
	{pkg: "internal/tables/scan", tests: []string{"internal/tables/codecs"}}, // package tasks links it
	{pkg: "internal/tables/npy"}, // package tasks links it
	{pkg: "internal/tables/records", uses: []string{"internal/tables/scan", "internal/tables/npy", "internal/base/text/...", "internal/base/text/jsonfit"}, tests: []string{"internal/tables/codecs", "namespace/value"}}, // package tasks links it
	{pkg: "internal/tables/...", uses: []string{"internal/tables/...", "internal/base/text/...", "internal/base/sys/atomicfile"}},
	{pkg: "internal/dev/...", uses: []string{"internal/dev/...", "internal/base/net/hosts", "internal/base/sys/clock", "internal/base/sys/filelock"}},
}

// places is the layout of farm outside internal. The first entry whose pattern matches a package applies.
//
//	scheduler ← fsm ← replica ← cmd
//	engine ← namespace ← worker ← replica
//	api ← tasks ← localfarm ← bench, chaos, cmd
var places = []place{
	{pkg: ".", uses: []string{"internal/run/program/host", "internal/base/text/plainjson"}, tests: []string{"engine/cell"}},
	{pkg: "farmtest", uses: []string{"internal/program/schema", "internal/run/program/host", "internal/work/names", "internal/work/round"},
		tests: []string{"api", "internal/taskopts", "replica/apiconv", "replica/validate", "scheduler"}},
	{pkg: "api/..."},
	{pkg: "scheduler/internal/outcome", tests: []string{"api"}},
	{pkg: "scheduler/internal/ledger", uses: []string{"internal/wire"}},
	{pkg: "scheduler/internal/scripttest", tests: []string{"scheduler", "internal/chunk", "internal/wire", "internal/work/group"}},
	{pkg: "scheduler/internal/...", uses: []string{"scheduler/internal/heap", "internal/work/kinds", "internal/work/waiting", "internal/resources"}},
	{pkg: "scheduler", uses: []string{"scheduler/internal/...", "internal/wire", "internal/chunk", "internal/work/caution", "internal/work/group", "internal/work/kinds", "internal/work/moving", "internal/work/names", "internal/work/source", "internal/work/tokenid", "internal/work/waiting", "internal/resources", "internal/base/text/unicode15"},
		tests: []string{"internal/work/wave", "fsm", "api", "replica/apiconv", "replica/taskindex", "internal/taskopts", "internal/work/label", "internal/work/trouble"}},
	{pkg: "fsm", uses: []string{"scheduler", "internal/chunk", "internal/chunk/chunkdir", "internal/base/sys/...", "internal/wire", "internal/run/overlay", "internal/work/bug"}},
	{pkg: "replica/consensus/...", uses: []string{"replica/consensus/internal/...", "replica/internal/logtypes", "internal/base/net/...", "internal/base/sys/..."}, tests: []string{"fsm", "scheduler", "internal/chunk"}},
	{pkg: "replica/internal/security", uses: nodePart("store", "peers", "gate")},
	{pkg: "replica/internal/copies", uses: nodePart("store", "raftstore", "peers", "folder")},
	{pkg: "replica/internal/membership", uses: nodePart("store", "raftstore", "peers", "security", "folder", "copies")},
	{pkg: "replica/internal/reads", uses: append(nodePart("store"), "internal/program/schema", "internal/run/program/deploycheck")},
	{pkg: "replica/internal/dispatch", uses: append(nodePart("store", "security", "values", "watch", "reads"), "internal/leaderstream")},
	{pkg: "replica/internal/route", uses: append(nodePart("store", "peers", "security", "gate", "values"), "internal/leaderstream", "internal/leaderstream/relay")},
	{pkg: "replica/internal/service", uses: append(nodePart("store", "peers", "security", "values", "watch", "dispatch", "route", "reads"), "namespace", "namespace/form")},
	{pkg: "replica/...", uses: shared("replica/...", "fsm", "scheduler", "worker", "namespace", "namespace/value", "internal/run/program/deploycheck"), tests: []string{"tasks", "namespace/form", "internal/run/agent/...", "internal/leaderstream/..."}},
	{pkg: "engine/internal/gosrc"},
	{pkg: "engine/internal/lower", uses: []string{"engine/internal/gosrc", "engine/typeinfo", "engine/typeinfo/packages"}},
	{pkg: "engine/...", uses: []string{"engine/...", "coord", "internal/wire/changes", "internal/nsimport", "internal/base/text/celljson", "internal/base/text/unicode15", "internal/base/sys/watchdog"}, tests: []string{"namespace", "namespace/live", "internal/base/sys/gcpace"}},
	{pkg: "namespace/value/internal/codec", uses: valuePart(), tests: valuePart("valuetest", "valuejson", "gotypes")},
	{pkg: "namespace/value/internal/gotypes", uses: valuePart("codec", "track", "valuejson"), tests: valuePart("valuetest")},
	{pkg: "namespace/value/internal/...", uses: valuePart("codec"), tests: valuePart("valuetest", "gotypes")},
	{pkg: "namespace/...", uses: []string{"namespace/...", "internal/work/round", "internal/program/numbers", "internal/program/schema", "engine/...", "internal/wire", "internal/wire/changes", "internal/wire/exact", "internal/run/arguments", "internal/taskopts", "internal/nsimport", "internal/base/text/celljson", "internal/base/text/unicode15", "internal/command/argv", "internal/base/text/plainjson", "internal/base/text/jsonfields", "internal/base/text/directjson", "internal/base/userpackage", "internal/run/checkpoint", "internal/work/finding", "internal/tables/records", "internal/run/subtask", "internal/base/sys/watchdog", "internal/base/sys/headroom"}},
	{pkg: "worker/internal/comparison", tests: []string{"localfarm"}},
	{pkg: "worker/internal/...", uses: workerPart("worker/internal/...", "internal/run/program/protocol", "internal/program/schema", "internal/tables/records", "namespace"), tests: []string{"embedded", "tasks", "tasks/taskstest", "worker", "internal/run/program/gobuild", "internal/leaderstream/uplink"}},
	{pkg: "worker", uses: workerPart("worker/internal/...", "internal/run/program/protocol", "internal/program/schema", "namespace/...", "engine/cell")},
	{pkg: "tasks/taskstest", uses: shared("tasks", "tasks/internal/timeskip", "replica/memnode", "scheduler"), tests: []string{"tasks/...", "replica"}},
	{pkg: "tasks/export", uses: shared("tasks", "internal/tables/...", "namespace/value"), tests: []string{"tasks/taskstest"}},
	{pkg: "tasks/...", uses: shared("tasks/...", "internal/program/unsent", "internal/tables/npy", "internal/tables/records", "namespace/form", "namespace/value", "internal/run/agent/...", "internal/leaderstream", "internal/leaderstream/relay", "internal/run/program/gobuild", "internal/run/program/protocol", "internal/run/program/deploycheck", "internal/program/schema")},
	{pkg: "localfarm", uses: shared("tasks", "internal/run/sandbox")},
	{pkg: "bench", uses: shared("localfarm", "tasks")},
	{pkg: "bench/internal/steps", uses: []string{"localfarm", "tasks"}},
	{pkg: "bench/internal/budget", tests: shared("replica", "worker", "tasks", "fsm", "scheduler")},
	{pkg: "chaos/sim/...", uses: shared("chaos/sim/...", "replica/apiconv", "replica/leases", "replica/logtime", "replica/taskindex", "fsm", "scheduler", "internal/run/agent/attempts")},
	{pkg: "chaos/...", uses: shared("chaos/...", "tasks", "localfarm", "internal/run/sandbox", "internal/dev/mutate", "internal/dev/released", "internal/dev/untar"), tests: []string{"internal/run/program/protocol", "namespace", "namespace/live"}},
	{pkg: "compat", tests: shared("localfarm", "tasks", "tasks/taskstest/conform", "scheduler", "internal/run/sandbox")},
	{pkg: "compat/oracle", tests: []string{"localfarm", "internal/base/net/ports"}},
	{pkg: "coord"},
	{pkg: "backup", uses: shared("replica", "replica/apiconv", "fsm", "scheduler", "tasks"), tests: []string{"worker", "localfarm", "namespace"}},
	{pkg: "dashboard", uses: []string{"tasks", "internal/base/sys/budget", "internal/base/sys/headroom", "internal/work/awaited", "internal/work/caution", "internal/work/trouble", "internal/work/source", "internal/work/remark", "internal/work/rerun", "internal/work/straggler", "internal/work/wording", "internal/command/argv", "internal/work/names", "internal/base/text/present", "internal/taskopts"}, tests: []string{"localfarm"}},
	{pkg: "packaging/monitoring", tests: shared("localfarm", "tasks")},
	{pkg: "packaging/slurm", tests: []string{"localfarm", "tasks"}},
	{pkg: "embedded", uses: shared("replica", "worker", "tasks"), tests: []string{"internal/run/sandbox"}},
	{pkg: "examples/internal/site", uses: []string{"localfarm"}},
	{pkg: "examples/...", uses: []string{"examples/...", "tasks", "embedded", "coord"}, tests: []string{"farmtest", "localfarm", "tasks/taskstest", "internal/base/net/ports"}},
	{pkg: front + "assist", uses: shared(front+"console", "engine/cell", "engine/typeinfo/...", "namespace", "tasks"), tests: []string{"embedded"}},
	{pkg: front + "remote/...", uses: []string{front + "remote/...", front + "usage", "internal/credential", "internal/base/net/hosts", "internal/resources", "internal/resources/offer",
		"internal/command/argv", "internal/command/batch", "internal/work/kinds", "internal/work/label", "internal/work/waiting", "internal/work/wording", "tasks"}, tests: []string{"internal/base/net/slowlink", "internal/work/names", "tasks/taskstest"}},
	{pkg: front + "httpapi", uses: shared(front+"console", front+"view", "internal/tables/npy", "tasks", "tasks/export"), tests: []string{front + "jupyter/protocol", "localfarm"}},
	{pkg: front + "jupyter/...", uses: shared(front+"jupyter/...", front+"...", "internal/tables/...", "engine/cell", "namespace/...", "tasks", "tasks/export"), tests: []string{"embedded", "internal/run/sandbox", "localfarm", "worker"}},
	{pkg: front + "datafile", uses: []string{"internal/tables/...", front + "console", front + "usage", "tasks", "internal/base/text/...", "internal/base/sys/atomicfile"}},
	{pkg: front + "...", uses: shared(front+"console", "tasks")},
	{pkg: "cmd/farm/internal/lineedit", uses: []string{"internal/base/sys/durable"}},
	{pkg: "cmd/...", uses: shared("cmd/...", "backup", "dashboard", "examples", "chaos", "bench", "localfarm", "replica", "replica/monitor", "worker", "namespace", "tasks",
		"internal/tables/...", "tasks/export",
		"internal/run/agent", "internal/leaderstream/...", "internal/run/program/gobuild", "internal/run/program/deploycheck", "internal/dev/released"), tests: []string{"tasks/taskstest/...", "internal/run/sandbox", "namespace/value", "scheduler"}},
}

// nodePart returns what a part of a node can import: the named other parts, and the packages that all
// parts share.
func nodePart(parts ...string) []string {
	uses := shared("replica/apiconv", "replica/consensus", "replica/leases", "replica/logtime", "replica/monitor", "replica/taskindex", "replica/validate", "fsm", "scheduler")
	for _, name := range append(parts, "background", "errs", "logtypes", "streams") {
		uses = append(uses, "replica/internal/"+name)
	}
	return uses
}

// valuePart returns what a part of package value can import: the named other parts, and the packages that all parts share.
func valuePart(parts ...string) []string {
	uses := []string{"namespace/internal/os", "internal/base/sys/headroom", "internal/base/text/...", "internal/base/userpackage",
		"internal/program/schema", "internal/wire/changes"}
	for _, name := range parts {
		uses = append(uses, "namespace/value/internal/"+name)
	}
	return uses
}

// workerPart returns what every part of a worker can import, and further patterns.
func workerPart(more ...string) []string {
	return append(shared(more...), "internal/run/agent/...", "internal/leaderstream", "internal/run/sandbox/...")
}

// outside lists the packages that can import each external module. Every module in the
// source code must have an entry. docs/develop/why/dependencies.md explains why farm uses the module.
var outside = map[string][]string{
	"github.com/hashicorp/raft":           {"fsm", "replica/...", "chaos/sim", "bench/internal/budget", "scheduler"},
	"github.com/hashicorp/go-hclog":       {"fsm", "replica/consensus"},
	"go.etcd.io/bbolt":                    {"fsm", "replica/consensus", "internal/base/sys/boltfile"},
	"github.com/hashicorp/raft-boltdb":    {"replica/consensus"},
	"github.com/hashicorp/go-msgpack":     {"replica/consensus"},
	"github.com/hashicorp/yamux":          {front + "remote/tunnel"},
	"github.com/hashicorp/raft-wal":       {"replica/consensus"},
	"github.com/traefik/yaegi":            {"engine/yaegi/...", "engine/typeinfo/gen/blob", "namespace/value/internal/codec"},
	"golang.org/x/tools":                  {"engine/...", "namespace/gotest", "compat"},
	"gonum.org/v1/gonum":                  {"engine/vm/gonum", "examples/kmeans/model", "namespace/live", "namespace/value"},
	"github.com/bufbuild/protocompile":    {"api/generate"},
	"google.golang.org/protobuf":          {"api/...", "replica", "replica/internal/...", "replica/apiconv", "replica/leases", "replica/taskindex", "worker/...", "tasks/...", "internal/...", "chaos/sim", "cmd/...", "scheduler", "scheduler/internal/outcome"},
	"google.golang.org/grpc":              {"api", "replica", "replica/internal/...", "replica/memnode", "tasks/...", "worker/...", "internal/...", "localfarm", "chaos/...", "cmd/..."},
	"github.com/urfave/cli":               {"cmd/..."},
	"golang.org/x/net":                    {"replica", "replica/internal/route"},
	"golang.org/x/term":                   {"cmd/..."},
	"golang.org/x/text":                   {"internal/base/text/unicode15", "internal/base/text/present", "internal/tables/...", "cmd/..."},
	"github.com/klauspost/compress":       {"internal/base/sys/atomicfile", "backup", "compat", "internal/tables/...", "cmd/..."},
	"github.com/xuri/excelize":            {"internal/tables/tablefile", "compat/oracle"},
	"github.com/go-zeromq/zmq4":           {front + "jupyter/...", front + "httpapi", "chaos", "compat/oracle"},
	"github.com/parquet-go/parquet-go":    {"internal/tables/tablefile", "tasks/export", "compat/oracle"},
	"github.com/andybalholm/brotli":       {"internal/tables/tablefile"},
	"github.com/pierrec/lz4":              {"internal/tables/tablefile"},
	"github.com/bmatcuk/doublestar":       {"internal/tables/glob"},
	"mvdan.cc/sh":                         {"internal/command/shell", "compat/oracle"},
	"github.com/BurntSushi/toml":          {"cmd/..."},
	"github.com/coreos/go-systemd":        {"cmd/...", "replica/consensus/internal/stdlog/before"},
	"github.com/coreos/pkg":               {"replica/consensus/internal/stdlog"},
	"filippo.io/age":                      {"backup"},
	"github.com/prometheus/client_golang": {"replica/monitor"},
	"github.com/prometheus/client_model":  {"replica/monitor"},
	"github.com/go-logr/logr":             {"replica/monitor"},
	"go.opentelemetry.io/otel":            {"replica/monitor", "internal/base/net/traceparent"},
	"golang.org/x/sys":                    {"..."},
	"golang.org/x/sync":                   {"..."},
}

// testOnly lists modules that only tests and chaos can import.
var testOnly = []string{"pgregory.net/rapid", "go.uber.org/goleak", "github.com/anishathalye/porcupine", "github.com/hashicorp/raft-boltdb",
	"go.opentelemetry.io/proto/otlp", "github.com/getkin/kin-openapi", "github.com/chromedp/chromedp", "github.com/chromedp/cdproto"}

// pure lists the standard packages that the scheduler and its dependencies can use. None of
// them gives access to clocks, random numbers, files, the network or goroutines.
var pure = []string{
	"bytes", "cmp", "container/heap", "crypto/sha256", "encoding/binary", "errors", "fmt", "hash/crc32", "iter", "maps",
	"math", "math/bits", "slices", "sort", "strconv", "strings", "unicode/utf8",
}

// engineFree lists packages that are part of client programs. They must not depend on an
// engine, not even indirectly.
var engineFree = []string{"tasks", "tasks/taskstest", "api", "namespace", "engine/cell", "namespace/value", "engine/typeinfo", "scheduler", "fsm"}

// notInTasks lists what package tasks must not link: the code for cells, the sandbox, and the large libraries for data files.
var notInTasks = []string{"farm/engine/...", "farm/worker/...", "farm/internal/run/sandbox/...",
	"github.com/parquet-go/...", "github.com/klauspost/...", "golang.org/x/text/encoding/htmlindex"}

const engineModule = "github.com/traefik/yaegi"

// modulesOfTasks lists the modules that package tasks links, also through other modules. They become dependencies of each
// service that uses farm. Of OpenTelemetry it has only the API, with which a task continues the trace of its context.
var modulesOfTasks = []string{
	"github.com/cespare/xxhash/v2",
	"go.opentelemetry.io/otel",
	"go.opentelemetry.io/otel/trace",
	"golang.org/x/net",
	"golang.org/x/sync",
	"golang.org/x/sys",
	"golang.org/x/text",
	"google.golang.org/genproto/googleapis/rpc",
	"google.golang.org/grpc",
	"google.golang.org/protobuf",
	"mvdan.cc/sh/v3",
}

// furtherModulesOfTaskstest lists the modules that tasks/taskstest adds to these.
var furtherModulesOfTaskstest = []string{"golang.org/x/tools"}
