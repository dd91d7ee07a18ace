package layout

// layers is the layout of farm, from the top to the bottom. Code imports only from its own folder
// and from lower layers, so the folders of one layer do not know each other. Tests can import
// everything.
//
// A package belongs to the longest folder in the table that contains it. The folder "." is package
// farm alone.
var layers = [][]string{
	// Tools and aids of tests. They are on top, so that no part of the product can link them.
	{"tools", "packaging"},
	{"internal/testutil"},

	// The command.
	{"cmd/farm"},
	{"cmd/farm/internal/cli"},

	// Whole farms, and code that starts them.
	{"chaos", "examples", "cmd/farm/internal/bench"},
	{"embedded", "localfarm", "backup", "tasks/taskstest", "internal/released"},

	// A node.
	{"replica"},
	{"fsm"},

	// The rules of a farm, and beside them its interfaces, which reach a farm only through tasks.
	{"scheduler", "cmd/farm/internal/jupyter", "cmd/farm/internal/httpapi", "cmd/farm/internal/dashboard", "cmd/farm/internal/remote"},
	{"cmd/farm/internal/assist"},
	{"cmd/farm/internal/view"},
	{"tasks/export"},

	// The client, the executors of a worker, and what programs import.
	{"tasks", "internal/worker", "farmtest"},
	{"."},

	// The running of tasks.
	{"internal/agent", "internal/namespace", "internal/program", "internal/sandbox"},
	{"internal/engine", "internal/value", "internal/chunk"},

	// What describes tasks and their data.
	{"internal/command", "internal/tables", "internal/credential"},
	{"internal/work"},

	// The system, the network and text; the messages of the protocol; synchronisation for cells.
	{"internal/base"},
	{"internal/api", "coord"},
}

// outside lists the packages that can import each external module. Every module in the source code
// must have an entry. docs/develop/why/dependencies.md explains why farm uses the module.
var outside = map[string][]string{
	"github.com/hashicorp/raft":           {"fsm", "replica/...", "cmd/farm/internal/bench/budget", "scheduler"},
	"github.com/hashicorp/go-hclog":       {"fsm", "replica/internal/consensus"},
	"go.etcd.io/bbolt":                    {"fsm", "replica/internal/consensus", "internal/base/disk/boltfile"},
	"github.com/hashicorp/raft-boltdb":    {"replica/internal/consensus"},
	"github.com/hashicorp/go-msgpack":     {"replica/internal/consensus"},
	"github.com/hashicorp/yamux":          {"cmd/farm/internal/remote/tunnel"},
	"github.com/hashicorp/raft-wal":       {"replica/internal/consensus"},
	"github.com/traefik/yaegi":            {"internal/engine/yaegi/...", "internal/engine/typeinfo/gen/blob", "internal/value/codec"},
	"golang.org/x/tools":                  {"internal/engine/...", "internal/namespace/gotest", "chaos/compat"},
	"gonum.org/v1/gonum":                  {"internal/engine/vm/gonum", "examples/kmeans/model", "internal/namespace/live", "internal/value"},
	"github.com/bufbuild/protocompile":    {"internal/api/generate"},
	"google.golang.org/protobuf":          {"replica", "replica/internal/...", "replica/apiconv", "replica/taskindex", "tasks/...", "internal/...", "cmd/...", "scheduler/..."},
	"google.golang.org/grpc":              {"replica", "replica/internal/...", "replica/memnode", "tasks/...", "internal/...", "localfarm", "chaos/...", "cmd/..."},
	"github.com/urfave/cli":               {"cmd/farm", "cmd/farm/internal/cli/..."},
	"golang.org/x/net":                    {"replica", "replica/internal/route"},
	"golang.org/x/term":                   {"cmd/..."},
	"golang.org/x/text":                   {"internal/base/text/unicode15", "internal/base/text/present", "internal/tables/...", "cmd/..."},
	"github.com/klauspost/compress":       {"internal/base/disk/atomicfile", "internal/chunk/transfer", "internal/work/mapjob", "backup", "chaos/compat", "internal/tables/...", "cmd/..."},
	"github.com/xuri/excelize":            {"internal/tables/tablefile", "chaos/compat/oracle"},
	"github.com/go-zeromq/zmq4":           {"cmd/farm/internal/jupyter/...", "cmd/farm/internal/httpapi", "chaos", "chaos/compat/oracle"},
	"github.com/parquet-go/parquet-go":    {"internal/tables/tablefile", "tasks/export", "chaos/compat/oracle"},
	"github.com/andybalholm/brotli":       {"internal/tables/tablefile"},
	"github.com/pierrec/lz4":              {"internal/tables/tablefile"},
	"github.com/bmatcuk/doublestar":       {"internal/tables/glob"},
	"mvdan.cc/sh":                         {"internal/command/shell", "chaos/compat/oracle"},
	"github.com/BurntSushi/toml":          {"cmd/..."},
	"github.com/coreos/go-systemd":        {"cmd/...", "replica/internal/consensus/internal/stdlog/before"},
	"github.com/coreos/pkg":               {"replica/internal/consensus/internal/stdlog"},
	"filippo.io/age":                      {"backup"},
	"github.com/prometheus/client_golang": {"replica/internal/monitor"},
	"github.com/prometheus/client_model":  {"replica/internal/monitor"},
	"github.com/go-logr/logr":             {"replica/internal/monitor"},
	"go.opentelemetry.io/otel":            {"replica/internal/monitor", "internal/base/net/traceparent"},
	"golang.org/x/sys":                    {"..."},
	"golang.org/x/sync":                   {"..."},
}

// testers lists the packages that test farm.
var testers = []string{"chaos/...", "replica/internal/sim", "internal/testutil/..."}

// testOnly lists modules that only tests and testers can import.
var testOnly = []string{"pgregory.net/rapid", "go.uber.org/goleak", "github.com/anishathalye/porcupine", "github.com/hashicorp/raft-boltdb",
	"go.opentelemetry.io/proto/otlp", "github.com/getkin/kin-openapi", "github.com/chromedp/chromedp", "github.com/chromedp/cdproto"}

// pure lists the foreign packages that the scheduler and the packages that it links can use. None
// of them gives access to clocks, random numbers, files, the network or goroutines.
var pure = []string{
	"bytes", "cmp", "container/heap", "crypto/sha256", "encoding/binary", "errors", "fmt", "go/token", "hash/crc32", "io",
	"iter", "maps", "math", "math/bits", "path", "slices", "sort", "strconv", "strings", "unicode", "unicode/utf8",
	"golang.org/x/text/unicode/rangetable", "google.golang.org/protobuf/encoding/protowire",
}

// engineFree lists packages that are part of client programs. They must not depend on an
// engine, not even indirectly.
var engineFree = []string{"tasks", "tasks/taskstest", "internal/api", "internal/namespace", "internal/engine/cell", "internal/value", "internal/value/gotypes", "internal/engine/typeinfo", "scheduler", "fsm"}

// notInTasks lists what package tasks must not link: the code for cells, the sandbox, and the large
// libraries for data files.
var notInTasks = []string{"farm/internal/engine/...", "farm/internal/namespace", "farm/internal/namespace/live", "farm/internal/worker/...", "farm/internal/sandbox/...",
	"github.com/parquet-go/...", "github.com/klauspost/compress/zstd", "golang.org/x/text/encoding/htmlindex"}

const engineModule = "github.com/traefik/yaegi"

// modulesOfTasks lists the modules that package tasks links, also through other modules. They
// become dependencies of each service that uses farm. Of OpenTelemetry it has only the API, with
// which a task continues the trace of its context.
var modulesOfTasks = []string{
	"github.com/cespare/xxhash/v2",
	"github.com/klauspost/compress",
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
