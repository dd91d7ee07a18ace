package main

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// limit is one row of docs/reference/limits.md.
type limit struct {
	about string
	where string // path of the package below farm, and name of the constant, for example "scheduler/record.MaxItems"
	unit  string // "bytes", "time" or "number"
}

// limitTables are the tables of docs/reference/limits.md. The test reads the values from
// the source.
var limitTables = []struct {
	title string
	rows  []limit
}{
	{"Common limits", []limit{
		{"size of a namespace", "scheduler/record.MaxNamespaceBytes", "bytes"},
		{"a variable, or several that share memory, encoded: 512 MiB of data with its types", "internal/namespace.DefaultMaxValue", "bytes"},
		{"pointers, slices and maps in a value that farm converts to another type", "internal/value/codec.DefaultMaxNodes", "number"},
		{"changes of one task, encoded", "scheduler/record.MaxDeltaBytes", "bytes"},
		{"namespaces, as far as they fit into the [memory of the nodes](../sizing.md#nodes)", "scheduler/record.MaxNamespaces", "number"},
		{"versions to which a namespace can be restored", "scheduler/record.HistoryVersions", "number"},
		{"memory of a cell, without `--memory`", "internal/worker.DefaultMemoryBytes", "bytes"},
		{"time of one attempt, without `--timeout`; a command has no limit", "internal/worker.DefaultTimeout", "time"},
		{"source of a cell", "internal/namespace.DefaultMaxSource", "bytes"},
		{"source, inputs, arguments and files of one task", "scheduler/record.MaxBodyBytes", "bytes"},
		{"value of a cell as JSON; result of one input of a job", "internal/worker.maxValueJSON", "bytes"},
		{"result and output of a handler", "tasks.MaxResult", "bytes"},
		{"standard output of a command", "internal/command/argv.MaxOutput", "bytes"},
		{"output that farm keeps of an attempt, for standard output and for standard error", "internal/worker.DefaultOutputBytes", "bytes"},
		{"shared files of a job, files of one input, or files that one call creates", "internal/chunk/bundle.MaxBytes", "bytes"},
		{"programs, attached files and output files in the farm, each counted once", "scheduler/record.MaxFileBytes", "bytes"},
		{"unfinished tasks of one queue", "scheduler/record.MaxLive", "number"},
		{"tasks that one task submits", "scheduler/record.MaxSubmits", "number"},
		{"the same if the further ones are messages, outside a job", "internal/work/taskopts.MaxMessages", "number"},
		{"size of a checkpoint", "scheduler/internal/blobs.MaxCheckpointBytes", "bytes"},
		{"longest retention of a task (`--keep`)", "scheduler/record.MaxKeep", "time"},
		{"workers", "scheduler/record.MaxWorkers", "number"},
	}},
	{"Tasks", []limit{
		{"unfinished tasks of all queues", "scheduler/record.MaxLiveTotal", "number"},
		{"unfinished tasks of one namespace, including its undelivered messages", "scheduler/record.MaxNamespaceQueue", "number"},
		{"ID of a task, job, namespace or worker", "scheduler/record.MaxIDBytes", "bytes"},
		{"retries of a task", "scheduler/record.MaxRetries", "number"},
		{"wait before a retry", "scheduler/record.MaxBackoff", "time"},
		{"time until a delay or deadline ends", "scheduler/record.MaxHorizon", "time"},
		{"timeout and expected duration of an attempt", "scheduler/record.MaxAhead", "time"},
		{"lost workers that a task survives without `--fail-after-losses`; the next loss parks it", "scheduler/record.MaxLosses", "number"},
		{"attempts in a row that stopping workers return without a checkpoint, before the task is a problem", "scheduler/record.CirclingInVain", "number"},
		{"the same with checkpoints", "scheduler/record.CirclingAtAll", "number"},
		{"tasks that one task waits for", "scheduler/record.MaxAfter", "number"},
		{"their results that a cell gets, together", "replica/internal/leases.MaxDependencyBytes", "bytes"},
		{"tasks that one request cancels, retries or removes", "replica/apiconv.MaxChanged", "number"},
		{"tasks that wait for the same task", "scheduler/record.MaxDependents", "number"},
		{"source, inputs and arguments of the tasks that one task submits, together", "internal/work/taskopts.MaxSubmissionBytes", "bytes"},
		{"length of a chain without delays, in which each task submits the next one", "scheduler/record.MaxMessageDepth", "number"},
	}},
	{"Resources", []limit{
		{"CPUs of a task or worker", "internal/work/resources.MaxCPUs", "number"},
		{"least memory that a task can ask for", "internal/work/resources.MinMemory", "bytes"},
		{"memory of a task or worker", "internal/work/resources.MaxMemory", "bytes"},
		{"counted resources of a task or worker", "internal/work/resources.MaxCounted", "number"},
		{"units of one of them", "internal/work/resources.MaxCount", "number"},
		{"different combinations of resources and duration among waiting and running tasks", "scheduler/internal/active.MaxRequirements", "number"},
		{"the same among tasks with keys", "scheduler/internal/active.MaxKeyedRequirements", "number"},
	}},
	{"Checkpoints", []limit{
		{"checkpoints that an attempt can save at once", "scheduler/internal/blobs.CheckpointBurst", "number"},
		{"time after which it can save one more", "scheduler/internal/blobs.CheckpointInterval", "time"},
		{"checkpoints in the farm", "scheduler/internal/blobs.MaxCheckpoints", "number"},
		{"their size together", "scheduler/internal/blobs.MaxTotalCheckpointBytes", "bytes"},
		{"checkpoints that the farm saves or loads in a second; further ones wait", "replica/internal/dispatch.CheckpointRate", "bytes"},
	}},
	{"Transactions", []limit{
		{"namespaces that one task imports", "scheduler/record.MaxImports", "number"},
		{"their declarations and small values together", "replica/internal/leases.MaxSharedBytes", "bytes"},
		{"large values that one transaction uses, and all its changes", "scheduler/record.MaxTransactionBytes", "bytes"},
		{"tasks that wait for a change of one namespace", "scheduler/internal/active.MaxBlocked", "number"},
		{"variables that a Go program sets in one transaction", "replica/internal/values.MaxCommitSets", "number"},
		{"their values together", "tasks.MaxTxBytes", "bytes"},
	}},
	{"Results and retention", []limit{
		{"output that a waiting client receives, for standard output and for standard error", "internal/worker.maxWaiterOutput", "bytes"},
		{"finished tasks of one [class](../tasks.md#which-tasks-go-early), such as the failed tasks of a queue", "scheduler/record.MaxFinished", "number"},
		{"size of the finished tasks of one class", "scheduler/record.MaxFinishedBytes", "bytes"},
		{"failed tasks of all queues", "scheduler/internal/retention.MaxFailed", "number"},
		{"size of the failed tasks of all queues", "scheduler/internal/retention.MaxFailedBytes", "bytes"},
		{"[kept failures](../tasks.md#kept-failures) of one destination", "scheduler/internal/retention.MaxKeptFailures", "number"},
		{"size of the kept failures of one destination", "scheduler/internal/retention.MaxKeptFailureBytes", "bytes"},
		{"finished tasks with `--keep` from which farm refuses further ones", "scheduler/internal/retention.MaxWithKeep", "number"},
		{"size of these tasks", "scheduler/internal/retention.MaxWithKeepBytes", "bytes"},
	}},
	{"Queues, keys and schedules", []limit{
		{"queues with tasks or settings", "scheduler/record.MaxQueues", "number"},
		{"keys of one queue", "scheduler/record.MaxKeys", "number"},
		{"keys of all queues", "scheduler/record.MaxKeysTotal", "number"},
		{"length of a key or unique key", "scheduler/record.MaxKeyBytes", "bytes"},
		{"held unique keys", "scheduler/record.MaxLiveTotal", "number"},
		{"longest time for which a task can hold a unique key", "scheduler/record.MaxUniqueFor", "time"},
		{"attempts in the period of a rate", "scheduler/record.MaxRateCount", "number"},
		{"period of a rate", "scheduler/record.MaxRatePeriod", "time"},
		{"labels and handlers that one task needs", "scheduler/record.MaxNeeds", "number"},
		{"schedules", "scheduler/record.MaxSchedules", "number"},
	}},
	{"Jobs", []limit{
		{"unfinished jobs", "scheduler/record.MaxJobs", "number"},
		{"greatest value of `-j`", "scheduler/record.MaxJobConcurrency", "number"},
		{"failed inputs at which the farm itself stops a job", "scheduler/record.MaxStopAfter", "number"},
		{"remembered keys of HTTP requests that cancel, retry or remove", "scheduler.MaxReceipts", "number"},
		{"failed or lost concurrent attempts after which a task gets no further second attempt", "scheduler/internal/active.MaxMishaps", "number"},
		{"slots that `-j` gives a local farm", "cmd/farm/internal/cli/connect.maxLeastSlots", "number"},
		{"shortest time of `farm dev --kill-every`", "cmd/farm/internal/cli/dev.minKillEvery", "time"},
		{"longest time of `farm dev --kill-every`", "cmd/farm/internal/cli/dev.maxKillEvery", "time"},
		{"inputs in one task", "tasks.MaxChunk", "number"},
		{"the same if they are very short, and farm chooses the number", "internal/work/mapjob.BlockBatch", "number"},
		{"inputs in one task of --chunk, together", "tasks.MaxChunkBytes", "bytes"},
		{"results of one task, together", "internal/worker/internal/outcome.MaxLargeResults", "bytes"},
		{"inputs of a --grid", "internal/tables/grid.MaxInputs", "number"},
		{"columns of a table", "internal/tables/records.MaxColumns", "number"},
		{"results in a workbook", "internal/tables/tablefile.MaxSheetRows", "number"},
		{"characters in a cell of a workbook", "internal/tables/tablefile.MaxCellChars", "number"},
		{"XML of a sheet", "internal/tables/tablefile.MaxSheetBytes", "bytes"},
		{"XML of one of its rows", "internal/tables/tablefile.maxRowBytes", "bytes"},
		{"XML of the texts that the cells of a workbook share", "internal/tables/tablefile.MaxSharedText", "bytes"},
		{"ranges of merged cells in a sheet", "internal/tables/tablefile.MaxMergedRanges", "number"},
		{"empty cells in the columns for the elements or keys of results in a Parquet file", "internal/tables/tablefile.MaxEmptyParts", "number"},
		{"footer of a Parquet file", "internal/tables/tablefile.MaxFooterBytes", "bytes"},
		{"one page and the dictionary of each column of a Parquet file, together", "internal/tables/tablefile.MaxPageBytes", "bytes"},
		{"a workbook or Parquet file from a pipe, or compressed", "internal/tables/records.MaxCopy", "bytes"},
		{"rows in which farm looks for the order of day and month, or for a key of JSON", "internal/tables/records.maxLookahead", "bytes"},
		{"a pattern of file names", "internal/tables/glob.MaxPattern", "bytes"},
		{"alternatives in the braces of such a pattern", "internal/tables/glob.MaxAlternatives", "number"},
	}},
	{"Files of programs and commands", []limit{
		{"files that a checkpoint saves", "internal/chunk/bundle.MaxSmallBytes", "bytes"},
		{"number of shared files of a job, files of one input, or files that one call creates", "internal/chunk/bundle.MaxFiles", "number"},
		{"number of their folders", "internal/chunk/bundle.MaxFolders", "number"},
		{"name of one of them, with its folders", "internal/chunk/bundle.MaxNameBytes", "bytes"},
		{"all their names together", "internal/chunk/bundle.MaxIndexBytes", "bytes"},
		{"list of the files that one run of a stage passes on", "internal/work/mapjob.MaxPassedBytes", "bytes"},
		{"inputs of a stage that groups or spreads", "internal/command/groups.MaxInputs", "number"},
		{"separate ranges of inputs in one of its groups", "internal/command/groups.MaxRanges", "number"},
		{"inputs of a job with input files", "tasks.MaxFileInputs", "number"},
		{"uploads that no task uses yet; further ones wait", "scheduler/internal/blobs.MaxLargeUploadBytes", "bytes"},
		{"programs and shared files that the farm keeps after their last use", "scheduler/record.MaxSpareBytes", "bytes"},
		{"time for which it keeps them", "scheduler/record.SpareTime", "time"},
		{"default of what one call writes into its folder", "internal/worker/internal/workdir.DefaultFolderBytes", "bytes"},
		{"folders inside each other there", "internal/worker/internal/workdir.MaxDepth", "number"},
		{"space that calls must leave free on the worker's disk", "internal/worker/internal/workdir.ReserveBytes", "bytes"},
		{"default size of a worker's cache", "internal/worker/internal/workdir.DefaultCacheBytes", "bytes"},
		{"time for which it keeps an unused program or shared files", "internal/worker/internal/workdir.CacheLifetime", "time"},
		{"executables that a client keeps besides the newest one", "internal/program/gobuild.MaxCacheBytes", "bytes"},
		{"grants of a worker", "internal/sandbox.MaxGrants", "number"},
		{"name of a granted folder", "internal/work/kinds.MaxFolderName", "bytes"},
	}},
	{"Processes of programs and commands", []limit{
		{"threads of a program, besides two for each processor", "internal/sandbox.MaxThreads", "number"},
		{"its open files", "internal/sandbox.MaxOpenFiles", "number"},
		{"open files at which its process is replaced", "internal/program/host.leakedDescriptor", "number"},
		{"goroutines left by later calls at which it is replaced", "internal/program/host.maxLeakedGoroutines", "number"},
		{"time for which a worker keeps an idle process of a program", "internal/worker/internal/program.IdleTime", "time"},
		{"processes of a command", "internal/sandbox.MaxProcesses", "number"},
		{"time for which an attempt waits for them after SIGKILL", "internal/sandbox.KillTimeout", "time"},
		{"one argument or variable of a command", "internal/command/argv.MaxArg", "bytes"},
		{"its command line", "internal/command/argv.MaxBytes", "bytes"},
		{"its variables", "internal/command/argv.MaxEnv", "bytes"},
		{"time for which a worker gets no tasks of a job with `--here` whose folder it has not seen", "scheduler/internal/workers.UnseenFor", "time"},
		{"such jobs that the farm remembers for one worker", "scheduler/internal/workers.maxUnseen", "number"},
		{"time between SIGTERM and SIGKILL", "internal/worker/internal/command.Grace", "time"},
	}},
	{"Methods and deployments", []limit{
		{"arguments of one call of a method", "internal/program/protocol.MaxArguments", "bytes"},
		{"arguments of all messages that it sends", "internal/worker/internal/program.maxMessageBytes", "bytes"},
		{"named timers and expected replies of one namespace", "scheduler/internal/retention.maxBindings", "number"},
		{"arguments of a read", "internal/work/kinds.MaxReadArguments", "bytes"},
		{"result of a read", "internal/work/kinds.MaxReadResult", "bytes"},
		{"unanswered reads of a farm; one token gets half, and less busy objects a reserve of 50%", "replica/internal/reads.maxReads", "number"},
		{"their arguments, and the fields that were sent for them; one token gets half", "replica/internal/reads.maxBytes", "bytes"},
		{"patterns that are deployed together", "internal/work/kinds.MaxServicePatterns", "number"},
		{"`--slots` of a deployment", "internal/work/kinds.MaxDeployedSlots", "number"},
		{"processes for the slots of all deployments on a worker; fewer with a low limit of open files", "internal/base/process/openfiles.maxSlotProcesses", "number"},
		{"size up to which an object shares its process with other objects", "internal/worker/internal/program.maxSharedBytes", "bytes"},
		{"further idle processes with a namespace on a worker, at most one for 512 permitted open files", "internal/base/process/openfiles.MaxReceivers", "number"},
		{"further such processes on a worker with spare memory; fewer with a low limit of open files", "internal/base/process/openfiles.maxContexts", "number"},
	}},
	{"Namespaces", []limit{
		{"variables of a namespace", "internal/namespace.DefaultMaxVariables", "number"},
		{"declarations", "internal/namespace.DefaultMaxDecls", "number"},
		{"declarations and small values of a namespace, which are not in chunks", "scheduler/record.MaxWholeBytes", "bytes"},
		{"changes of these by one task", "scheduler/record.MaxChangeBytes", "bytes"},
		{"JSON of a variable", "internal/value/valuejson.DefaultMaxJSON", "bytes"},
		{"JSON for `farm set`", "tasks.MaxSetBytes", "bytes"},
		{"array of `farm scatter` in memory", "tasks.MaxArrayBytes", "bytes"},
		{"replaced values that one version keeps, without values in chunks", "scheduler/record.MaxUndoBytes", "bytes"},
		{"replaced values in chunks that all versions keep", "scheduler/record.MaxPastBytes", "bytes"},
		{"names and patterns in a [group](../namespaces.md#groups)", "internal/work/group.MaxNames", "number"},
		{"names in a group that is only [read](../namespaces.md#reading-a-group)", "internal/work/group.MaxRead", "number"},
		{"time for the read of a group", "fsm/overlay.MaxHold", "time"},
		{"patterns in a group that filters a list", "internal/work/group.MaxPatterns", "number"},
		{"rounds of a [loop](../loops.md#rounds)", "scheduler/record.MaxRounds", "number"},
		{"`--store-every`", "tasks.maxStoreEvery", "time"},
		{"messages of all [rounds without tasks](../loops.md#rounds-without-tasks) in the leader's memory; more become tasks", "replica/internal/leases.fastPathMemory", "bytes"},
		{"messages of one loop in such rounds that are on their way at once", "replica/internal/leases.maxSuperstepDirectMessages", "number"},
		{"output that a loop keeps; the oldest goes first", "scheduler/record.MaxLoopHistoryOutput", "bytes"},
		{"values of a loop's rounds; further ones thin the series", "scheduler/internal/loops.MaxPoints", "number"},
		{"created files that a loop keeps; the oldest go first", "scheduler/internal/loops.maxLoopHistoryFileBytes", "bytes"},
		{"cells whose files a loop keeps", "scheduler/internal/loops.maxLoopHistoryBundles", "number"},
		{"finished loops that keep their output, values and files", "scheduler/internal/loops.maxClosedLoopHistories", "number"},
		{"finished loops in the status, the largest first", "replica/apiconv.maxFinishedLoops", "number"},
		{"loops that run, have failed or are stopped", "scheduler/record.MaxOpenLoops", "number"},
		{"unfinished steps", "scheduler/record.MaxOpenSteps", "number"},
		{"records of finished steps, and separately of loops; the oldest go first", "scheduler/internal/loops.maxClosedStepBytes", "bytes"},
		{"lasting [receipts](../loops.md#limits-of-receipts) of a namespace", "scheduler.MaxLastingReceipts", "number"},
		{"its other receipts; the oldest go first", "scheduler.MaxPassingReceipts", "number"},
		{"value and output in a receipt", "scheduler.MaxReceiptResult", "bytes"},
		{"steps that can be undone", "scheduler/record.MaxUndoLogSteps", "number"},
		{"replaced values in chunks that a namespace keeps for them", "scheduler/record.MaxPastBytes", "bytes"},
	}},
	{"Security", []limit{
		{"tokens", "scheduler/record.MaxTokens", "number"},
		{"earlier tokens whose work one token has inherited", "scheduler/internal/access.MaxPredecessors", "number"},
		{"name of a token", "scheduler/record.MaxTokenName", "bytes"},
		{"patterns of each kind in a token", "scheduler/record.MaxPatterns", "number"},
		{"generations of the key of `farm rotate` whose tokens stay usable", "scheduler/record.MaxAuthorities", "number"},
		{"keys of nodes", "scheduler/record.MaxMembers", "number"},
		{"audit events of each class that farm keeps", "scheduler/internal/access.MaxAuditEvents", "number"},
		{"connections without a valid key, at each port, or an eighth of the limit of open files", "replica/internal/gate.MaxStrangers", "number"},
		{"the same at the API port, including those whose handshake has not ended", "replica/internal/gate.MaxHandshakes", "number"},
		{"time of such a connection", "replica/internal/gate.StrangerTime", "time"},
		{"further time for its TLS handshake", "replica/internal/gate.HandshakeTime", "time"},
		{"data that such a connection can send", "replica/internal/gate.StrangerBytes", "bytes"},
		{"nodes of the user's other farms whose data a worker hides", "internal/credential.MaxOtherNodes", "number"},
	}},
	{"Monitoring, searches and the dashboard", []limit{
		{"connections to the HTTP port, or an eighth of the limit of open files", "replica/internal/gate.MaxWebConnections", "number"},
		{"header of an HTTP request", "replica/internal/web.MaxHTTPHeader", "bytes"},
		{"its body", "replica/internal/web.MaxHTTPBody", "bytes"},
		{"scrapes of a node at the same time", "replica/internal/monitor.MaxScrapes", "number"},
		{"queues with their own counters", "replica/internal/monitor.MaxCountedQueues", "number"},
		{"deployed methods with their own counters", "replica/internal/monitor.maxCountedMethods", "number"},
		{"spans that wait for the collector", "replica/internal/monitor.MaxQueuedSpans", "number"},
		{"log lines about tasks in a second", "replica/internal/monitor.MaxTaskLines", "number"},
		{"tasks that one request of a text search examines", "replica/taskindex.MaxExamined", "number"},
		{"causes, and reasons for waiting, in the overview", "replica/taskindex.MaxGroups", "number"},
		{"slow or failed attempts that a node remembers, and as many others", "replica/taskindex.RecentAttempts", "number"},
		{"wait of a request to the HTTP API", "cmd/farm/internal/httpapi.MaxWait", "time"},
		{"tokens whose requests to it a node serves at the same time", "cmd/farm/internal/httpapi.MaxTokens", "number"},
		{"archive that starts a job over HTTP", "replica/internal/web.MaxHTTPArchive", "bytes"},
		{"file job.json in that archive", "cmd/farm/internal/httpapi.MaxStartBytes", "bytes"},
		{"archives that a node receives at the same time, and archives, tables or arrays that it sends; further ones wait", "cmd/farm/internal/httpapi.MaxTransfers", "number"},
		{"stored values in a table or array from `/v1/export`, and its rows as JSON", "cmd/farm/internal/httpapi.MaxExportBytes", "bytes"},
		{"memory for the bodies of large requests to the HTTP API (less on a small node); further ones wait", "cmd/farm/internal/httpapi.MaxRequestMemory", "bytes"},
		{"wait of a request for its turn", "cmd/farm/internal/httpapi.MaxBudgetWait", "time"},
		{"elements of the lists and objects in a request, apart from its inputs", "cmd/farm/internal/httpapi.MaxElements", "number"},
		{"time in which a node hands the inputs of a job from HTTP to the farm", "cmd/farm/internal/httpapi.MaxStartTime", "time"},
		{"tokens that are signed in at a node", "cmd/farm/internal/dashboard.MaxTokens", "number"},
		{"browsers and links of one token", "cmd/farm/internal/dashboard.MaxLogins", "number"},
	}},
	{"Requests to a node", []limit{
		{"requests with inputs or values on their way to the log; further requests wait", "replica/internal/route.MaxRequestBytes", "bytes"},
		{"requests that wait for that room, with 4 MiB for each stream, and uploads of chunks (less on a small node); clients repeat further requests", "replica/internal/route.MaxWaitingRequestBytes", "bytes"},
		{"answers to reads over gRPC that their clients have not taken (less on a small node); clients repeat further reads", "replica/internal/route.MaxAnswerBytes", "bytes"},
		{"time for the check of the code of a job, after which the job starts without it", "replica/internal/service.MaxCodeCheckTime", "time"},
		{"description of the parameters of a function, above which Go and HTTP leave its inputs unchecked", "internal/tables/records.MaxEncodedType", "bytes"},
		{"gRPC streams at a node of tokens that may only read", "replica/internal/route.MaxReaderStreams", "number"},
		{"open calls in those streams; a large call counts once more for each KiB", "replica/internal/route.MaxReaderCalls", "number"},
		{"memory for those streams and their incoming messages; the node closes a connection that sends more, and its client connects again", "replica/internal/route.MaxReaderIncomingBytes", "bytes"},
		{"metadata of one of those streams", "replica/internal/route.MaxReaderMetadata", "bytes"},
		{"estimated memory for the elements of one gRPC message of calls", "replica/internal/route.MaxDecodedBytes", "bytes"},
	}},
	{"Jupyter", []limit{
		{"printed text that a notebook shows of one cell", "cmd/farm/internal/jupyter.maxPrinted", "bytes"},
		{"results that %partial reads", "cmd/farm/internal/jupyter.maxPartialBytes", "bytes"},
		{"tables, pictures and other values that it shows of one cell", "cmd/farm/internal/jupyter.maxDisplayed", "bytes"},
		{"magics and pieces of code in one cell", "cmd/farm/internal/jupyter.maxSteps", "number"},
		{"namespaces of %%px", "cmd/farm/internal/jupyter.maxTargets", "number"},
		{"JSON of a variable for %plot", "cmd/farm/internal/jupyter.maxPlotted", "bytes"},
		{"notebooks that the kernels of a user recognize", "cmd/farm/internal/jupyter/catalog.maxEntries", "number"},
		{"fields of a struct that %load infers", "internal/tables/records.maxInferredFields", "number"},
		{"different numbers of a column in which %load looks for two spellings", "internal/tables/records.maxSpellings", "number"},
		{"records of one %load, as JSON", "cmd/farm/internal/jupyter.maxLoadedJSON", "bytes"},
		{"message to the kernel", "cmd/farm/internal/jupyter/protocol.MaxMessage", "bytes"},
	}},
	{"Backups", []limit{
		{"backups that a node sends at the same time", "fsm.MaxBackups", "number"},
		{"time for which the reader of a backup may take no data", "replica/internal/backups.BackupStall", "time"},
		{"file with keys for backups", "backup.MaxKeyBytes", "bytes"},
	}},
	{"Workers and nodes", []limit{
		{"file with the settings of a node", "cmd/farm/internal/cli/node.maxSettingsBytes", "bytes"},
		{"stack of a goroutine in a cell", "internal/worker.DefaultStackBytes", "bytes"},
		{"names of drained or stopped workers that farm remembers", "scheduler/internal/workers.MaxOrders", "number"},
		{"slots of a worker", "scheduler/record.MaxSlots", "number"},
		{"labels of a worker machine", "cmd/farm/internal/cli/node.maxWorkerLabels", "number"},
		{"longest lifetime and idle time of a worker machine", "cmd/farm/internal/cli/node.maxWorkerTime", "time"},
		{"least time that a worker with an idle time waits for a leader", "cmd/farm/internal/cli/node.outageTimeout", "time"},
		{"tokens for worker machines that have patterns", "scheduler/internal/access.MaxLimitedWorkerTokens", "number"},
		{"hosts of `--ssh`", "cmd/farm/internal/remote.maxHosts", "number"},
		{"name of one of them", "cmd/farm/internal/remote.maxHostBytes", "bytes"},
		{"silence after which the tunnel of `--ssh` counts as broken", "cmd/farm/internal/remote/tunnel.maxSilence", "time"},
		{"time for which its worker then waits, without `--patience`", "cmd/farm/internal/cli/node.defaultAbsence", "time"},
		{"wait for a login of `--ssh`, or for progress of its copy", "cmd/farm/internal/remote.answerTimeout", "time"},
		{"stall of all hosts, after which a job begins on other workers", "cmd/farm/internal/remote.stallTime", "time"},
		{"wait until the first worker of a host is ready", "cmd/farm/internal/remote.readyTimeout", "time"},
		{"first logins to a host that closes the connection", "cmd/farm/internal/remote.maxFirstLogins", "number"},
		{"refused logins in a row to a host that has had a worker", "cmd/farm/internal/remote.maxRefusals", "number"},
		{"allocations of `--slurm`", "cmd/farm/internal/remote/slurm.MaxAllocations", "number"},
		{"options of `--slurm`", "cmd/farm/internal/remote/slurm.maxOptionBytes", "bytes"},
		{"shortened allocations that one input can outlast", "cmd/farm/internal/remote/slurm.maxShortAllocations", "number"},
		{"silence after which a worker gives up its allocation", "cmd/farm/internal/remote/tunnel.maxAllocationSilence", "time"},
		{"time for which the token of `--ssh` stays valid without a renewal", "scheduler/record.RenewedLifetime", "time"},
		{"handlers of a worker", "tasks.MaxHandlers", "number"},
		{"silence after which a worker loses its short attempts; longer in a [large farm](../workers.md#heartbeats)", "replica/internal/dispatch.LeaseTime", "time"},
		{"wait for a long attempt of a silent worker, by default", "scheduler/record.DefaultPatience", "time"},
		{"greatest patience of a worker", "scheduler/record.MaxPatience", "time"},
		{"time that a node holds a call while there is no leader", "replica/internal/route.HoldTime", "time"},
		{"connections to the API of a node; fewer with a low limit of open files", "replica.MaxConnections", "number"},
		{"workers that a node relays to the leader, or a 32nd of the limit of open files", "internal/base/process/openfiles.MaxRelays", "number"},
		{"state of a farm", "fsm.MaxStateBytes", "bytes"},
	}},
}

// TestLimitsPage compares docs/reference/limits.md with the constants in the source.
func TestLimitsPage(t *testing.T) {
	var b strings.Builder
	b.WriteString("# Limits\n\n<!-- Generated by go generate ./cmd/farm from the constants in the source. -->\n\n" +
		"farm refuses a request that exceeds a limit, and the error names the limit. " +
		"The first table has the limits that ordinary work meets.\n")
	source := constants{}
	for _, table := range limitTables {
		fmt.Fprintf(&b, "\n## %s\n\n| | limit |\n|---|---|\n", table.title)
		for _, l := range table.rows {
			folder, name := path.Dir(l.where)+"/", path.Base(l.where)
			pkg, name, _ := strings.Cut(name, ".")
			v, err := source.value(filepath.Join("../..", folder, pkg), name)
			if err != nil {
				t.Errorf("%s: %v", l.where, err)
				continue
			}
			about := l.about
			if (l.where == "tasks."+name || l.where == "backup."+name) && token.IsExported(name) {
				about += " (`" + l.where + "`)" // programs can use this constant
			}
			fmt.Fprintf(&b, "| %s | %s |\n", about, amountText(v, l.unit))
		}
	}
	golden(t, "../../../docs/reference/limits.md", b.String())
}

// amountText returns a limit with a suitable unit.
func amountText(v int64, unit string) string {
	switch unit {
	case "bytes":
		for _, u := range []struct {
			name string
			size int64
		}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}} {
			if v >= u.size && v*4%u.size == 0 {
				return strconv.FormatFloat(float64(v)/float64(u.size), 'f', -1, 64) + " " + u.name
			}
		}
	case "time":
		const day = 24 * time.Hour
		if d := time.Duration(v); d >= 2*day && d%day == 0 {
			return counted(int64(d/day), "day")
		} else if d%time.Hour == 0 {
			return counted(int64(d/time.Hour), "hour")
		} else if d%time.Minute == 0 {
			return counted(int64(d/time.Minute), "minute")
		}
		return time.Duration(v).String()
	}
	digits := strconv.FormatInt(v, 10)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// counted returns a number with its unit, in the singular or plural.
func counted(n int64, unit string) string {
	if n == 1 {
		return "1 " + unit
	}
	return fmt.Sprintf("%d %ss", n, unit)
}

// constants evaluates the constants of packages from their source. The keys are the folders
// of the packages.
type constants map[string]*sourcePackage

type sourcePackage struct {
	exprs   map[string]ast.Expr
	imports map[string]string // imported packages of farm: local name to folder
}

// value returns the value of a constant. Its expression can contain numbers, other
// constants of farm, and constants of package time.
func (c constants) value(folder, name string) (int64, error) {
	v, err := c.constant(folder, name)
	if err != nil {
		return 0, err
	}
	n, exact := constant.Int64Val(constant.ToInt(v))
	if !exact {
		return 0, fmt.Errorf("%s is not an integer", name)
	}
	return n, nil
}

func (c constants) constant(folder, name string) (constant.Value, error) {
	p := c[folder]
	if p == nil {
		var err error
		if p, err = parseConstants(folder); err != nil {
			return nil, err
		}
		c[folder] = p
	}
	expr := p.exprs[name]
	if expr == nil {
		return nil, fmt.Errorf("%s has no constant %s", folder, name)
	}
	return c.eval(folder, expr)
}

func (c constants) eval(folder string, e ast.Expr) (constant.Value, error) {
	switch e := e.(type) {
	case *ast.BasicLit:
		return constant.MakeFromLiteral(e.Value, e.Kind, 0), nil
	case *ast.ParenExpr:
		return c.eval(folder, e.X)
	case *ast.Ident:
		return c.constant(folder, e.Name)
	case *ast.CallExpr: // a conversion
		if len(e.Args) == 1 {
			return c.eval(folder, e.Args[0])
		}
	case *ast.SelectorExpr:
		units := map[string]time.Duration{"Hour": time.Hour, "Minute": time.Minute, "Second": time.Second, "Millisecond": time.Millisecond}
		pkg, _ := e.X.(*ast.Ident)
		if pkg != nil && pkg.Name == "time" && units[e.Sel.Name] != 0 {
			return constant.MakeInt64(int64(units[e.Sel.Name])), nil
		} else if pkg != nil && c[folder].imports[pkg.Name] != "" {
			return c.constant(c[folder].imports[pkg.Name], e.Sel.Name)
		}
	case *ast.BinaryExpr:
		x, err := c.eval(folder, e.X)
		if err != nil {
			return nil, err
		}
		y, err := c.eval(folder, e.Y)
		if err != nil {
			return nil, err
		}
		if e.Op == token.SHL {
			n, _ := constant.Uint64Val(constant.ToInt(y))
			return constant.Shift(constant.ToInt(x), token.SHL, uint(n)), nil
		}
		return constant.BinaryOp(x, e.Op, y), nil
	}
	return nil, fmt.Errorf("%s: an expression of type %T", folder, e)
}

// parseConstants returns the constants of the package in a folder.
func parseConstants(folder string) (*sourcePackage, error) {
	files, err := filepath.Glob(filepath.Join(folder, "*.go"))
	if err != nil {
		return nil, err
	}
	p := &sourcePackage{exprs: map[string]ast.Expr{}, imports: map[string]string{}}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, i := range f.Imports {
			if in, ours := strings.CutPrefix(strings.Trim(i.Path.Value, `"`), "farm/"); ours {
				p.imports[path.Base(in)] = filepath.Join("../..", in)
			}
		}
		for _, d := range f.Decls {
			g, ok := d.(*ast.GenDecl)
			if !ok || g.Tok != token.CONST {
				continue
			}
			for _, s := range g.Specs {
				s := s.(*ast.ValueSpec)
				for i, v := range s.Values {
					p.exprs[s.Names[i].Name] = v
				}
			}
		}
	}
	return p, nil
}
