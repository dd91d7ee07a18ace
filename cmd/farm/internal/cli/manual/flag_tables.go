package manual

// The tables of this file arrange the flags in the help; page_flags.go reads them. A row applies to
// a list of commands, separated by commas, and names its flags without dashes, separated by spaces.
// The tables have only constants, so they cost nothing when farm starts.

// These are lists of commands with similar flags.
const (
	jobs        = "map, run"
	singleTasks = "submit, cron add"
	allWork     = jobs + ", " + singleTasks
	taskChanges = "task cancel, task retry, task remove"
	taskFilters = "task list, " + taskChanges
	daemons     = "node, worker"
	machines    = daemons + ", dev"
)

// flagGroups divides the flags of large commands by purpose, in the order of the help. A command
// need not have all flags of a group. A flag belongs to the first group that names it.
var flagGroups = []struct{ commands, title, flags string }{
	{"cron add", "Schedule", "tz catch-up replace"},
	{allWork, "What to run", "c call handler ns here shell bash env engine tags arch"},
	{allWork, "Inputs", "in grid files attach file arg json-input preview"},
	{jobs, "Earlier jobs", "from group-by from-all after pass-files"},
	{"set, scatter", "Inputs", "in strict preview"},
	{allWork + ", job results", "Outputs", "out with-inputs raw-csv tag stderr out-dir overwrite keep-files keep-failed-files keep json o"},
	{"map", "Folds", "fold fold-any-order continue"},
	{"run", "Folds", "fold fold-source fold-any-order continue strict"},
	{allWork, "Failures", "max-failures retries backoff backoff-max timeout deadline fail-after-losses"},
	{"job results", "Failures", "max-failures"},
	{jobs, "Detaching and continuing", "detach id reuse ignore-changes"},
	{"set, scatter", "Duplicates", "id"},
	{singleTasks, "Starting and waiting", "detach messages rounds store-every delay at after after-all after-any after-finished"},
	{singleTasks, "Duplicates", "id resume unique unique-while"},
	{allWork, "Placement", "addr ssh slurm allocations own-allocation jobs speculate chunk cpus memory resource label duration use no-sandbox"},
	{allWork, "Queues", "queue key priority wait-for-room"},
	{jobs + ", set, scatter", "Formats of inputs", "format sheet encoding separator decimal dates duration-unit header rows missing zero no-quotes keep-spaces strict"},

	{"exec", "What to run", "engine"},
	{"exec", "Starting and waiting", "messages rounds store-every detach delay id resume"},
	{"exec", "Outputs", "keep json o"},
	{"exec", "Failures", "retries backoff backoff-max timeout fail-after-losses"},
	{"exec", "Placement", "addr cpus memory resource label duration"},
	{"exec", "Queues", "queue key priority"},

	{"call", "Starting and waiting", "read detach messages rounds store-every delay at"},
	{"call", "Duplicates", "id resume unique unique-while"},
	{"call", "Outputs", "keep json o"},
	{"call", "Failures", "retries backoff backoff-max timeout deadline"},
	{"call", "Queues", "queue key priority wait-for-room"},
	{"call", "Connection", "addr"},

	{"job retry", "Failures", "max-failures retries timeout attempt-timeout"},
	{"job retry", "Placement", "addr cpus memory"},
	{"job retry", "Continuing", "fold-any-order ignore-changes"},
	{"job retry", "Outputs", "json o"},

	{"deploy", "What to run", "ns tags arch accept force"},
	{"deploy", "Inputs", "file arg"},
	{"deploy", "Placement", "slots cpus memory resource label use"},
	{"deploy", "Outputs", "json o"},
	{"deploy", "Connection", "addr timeout"},

	{"task remove", "Succeeded tasks", "force"},
	{taskFilters, "Selection by state", "all state accept without-cautions cause error waiting worker since until"},
	{taskFilters, "Selection by origin", "job queue key ns handler method source label parent by"},

	{"dev", "Nodes", "n dir open log-store kill-every"},
	{"node", "Cluster", "id listen raft advertise advertise-raft join bootstrap-expect secret token open patience hold-level"},
	{"node", "Storage", "data log-store snapshot-entries snapshot-every"},
	{"worker", "Joining", "join token-file token ssh slurm allocations name"},
	{machines, "Capacity", "slots cpus memory own-memory resource label no-work no-resources"},
	{machines, "Programs and commands", "allow grant pass-env hide no-sandbox work-dir cache-size folder-size"},
	{"worker", "Ending", "lifetime idle-exit drain-timeout patience"},
	{"node", "Dashboard and HTTP", "http http-cert http-key dashboard-url no-dashboard"},
	{daemons, "Monitoring", "log-level log-format otlp-endpoint trace-sample"},
	{daemons, "Settings", "config check"},

	{"restore", "A whole farm", "dir data id secret keep-tokens interrupted paused unpause"},
	{"restore", "One namespace", "ns as timers"},
	{"restore", "Encryption", "key"},
	{"token create", "Rights", "role allow worker node"},
	{"token create", "Limits", "expires once ns queue handler method"},
	{"bench", "Measurements", "only seconds runs in-flight workers"},
	{"chaos", "Faults", "scenario list minutes seed"},
	{"bench, chaos", "The tested farm", "nodes dir log-store open engine old keep"},

	{taskFilters + ", set, scatter, restore, token create, bench, chaos", "Outputs", "limit json o"},
	{taskFilters + ", set, scatter, restore, token create, job results", "Connection", "addr timeout"},
}

// flagText is a text about a flag of some commands.
type flagText struct{ commands, flag, text string }

// mainFlags has the flags that -h shows for large commands, each with one line.
var mainFlags = []flagText{
	{"map", "call", "call the function FUNC for each input"},
	{jobs, "in", "read the inputs from FILE (default: standard input)"},
	{jobs, "grid", "make an input for each value, as in n=1..100"},
	{jobs, "files", "make an input for each file that matches PATTERN"},
	{"run", "file", "send the same FILE, such as a script, with all inputs"},
	{"map", "out", "write the results to FILE, such as a .csv or .xlsx"},
	{"map", "with-inputs", "write each input beside its result"},
	{jobs, "out-dir", "bring the created files back into FOLDER"},
	{"map", "fold", "combine the results with FUNC, in the namespace NS"},
	{"run", "here", "run in the current folder instead of an empty one"},
	{"run", "bash", "run with bash, for pipes and redirections"},
	{"run", "jobs", "run at most N inputs at once"},
	{jobs, "slurm", "run the inputs on a Slurm cluster, with OPTIONS for salloc"},
	{jobs, "ssh", "also work on HOSTS, such as lab1,me@gpu7"},
	{jobs, "max-failures", "go on after up to N failed inputs; -1 means any number"},
	{jobs, "id", "name the job, so that the same command continues it"},

	{"cron add", "tz", "read the times in ZONE (default: UTC)"},
	{"cron add", "replace", "replace an existing schedule"},
	{singleTasks, "c", "run CODE instead of a file"},
	{singleTasks, "handler", "call the handler NAME instead of running code"},
	{singleTasks, "ns", "run in NAMESPACE, which keeps variables and functions"},
	{singleTasks, "file", "pass FILE to the code"},
	{singleTasks, "retries", "retry a failed task up to N times"},
	{singleTasks, "timeout", "stop an attempt that takes longer than TIME"},
	{"submit", "detach", "print the ID of the task instead of waiting"},

	{"exec", "messages", "also wait for the messages of the code; a group does so by default"},
	{"exec", "rounds", "let the farm repeat the step N times"},
	{"exec", "timeout", "give up after TIME, and let a cell run that long"},
	{"exec", "retries", "retry a failed task up to N times"},
	{"exec", "detach", "print the IDs of the tasks instead of waiting"},

	{"call", "id", "name the call, so that a repetition has no effect"},
	{"call", "read", "only read, without waiting for other calls"},
	{"call", "messages", "also wait for the method's messages; a group does so by default"},
	{"call", "detach", "print the ID of the task instead of waiting"},

	{"deploy", "ns", "serve PATTERN or PATTERN=TYPE; may be repeated"},
	{"deploy", "file", "pass FILE to each call"},
	{"deploy", "use", "let each call use GRANT, such as network"},
	{"deploy", "accept", "switch despite the one refusal that shows NAME"},

	{"task list", "state", "select tasks in STATE, such as queued, running or failed"},
	{taskChanges, "all", "select tasks of the whole farm"},
	{"task retry", "without-cautions", "leave out the tasks that have a caution"},
	{taskFilters, "job", "select tasks of JOB"},
	{taskFilters, "queue", "select tasks in QUEUE"},
	{taskFilters, "error", "select tasks with TEXT in an error"},
	{taskFilters, "since", "select recent tasks; TIME is an age such as 2h, or a date"},
	{"task list", "limit", "list at most N tasks"},

	{"job results", "out", "write the results to FILE, such as a .csv or .xlsx"},
	{"job results", "with-inputs", "write each input and its error beside the result"},
	{"job results", "out-dir", "write the files that the job has kept into FOLDER"},
	{"job results", "max-failures", "go on after up to N failed inputs; -1 means any number"},
	{"job retry", "timeout", "raise the time limit of an attempt to TIME"},
	{"job retry", "cpus", "keep N CPUs for each task"},
	{"job retry", "memory", "keep SIZE of memory for each task, such as 20GiB"},
	{"job retry", "retries", "let each input try again up to N times"},
	{"job retry", "max-failures", "go on after up to N failed inputs; -1 means any number"},
	{"set", "in", "read the value from FILE"},
	{"set, scatter", "format", "read the data as FORMAT, such as csv (default: detected)"},
	{"set, scatter", "preview", "only print the first records as farm reads them"},

	{"backup", "key", "encrypt for KEY, a public key or a file with keys"},
	{"backup", "keep", "keep only the newest N backups in FOLDER"},
	{"backup", "data", "read the data FOLDERS of stopped nodes"},

	{"dev", "n", "start N nodes"},
	{"dev", "dir", "store data and logs in FOLDER"},
	{"dev", "kill-every", "kill a node every DURATION, to try your work under faults"},
	{"dev", "slots", "run up to N tasks at a time on each node"},
	{"node", "data", "store the data of the node in FOLDER"},
	{"node", "listen", "serve clients and other nodes at ADDRESS"},
	{"node", "raft", "serve replication at ADDRESS"},
	{daemons, "join", "find the farm through ADDRESSES of its nodes"},
	{"node", "bootstrap-expect", "start a new farm as soon as it has N nodes"},
	{"node", "secret", "secure the farm with the secret in FILE"},
	{"worker", "token-file", `read the token of "farm token create --worker" from FILE`},
	{"worker", "slurm", "run workers on a Slurm cluster, with OPTIONS for salloc"},
	{"worker", "ssh", "run a worker on each of HOSTS instead of this machine"},
	{"worker", "allow", "also run KIND, programs or commands"},
	{"worker", "slots", "run up to N tasks at a time"},

	{"restore", "data", "make FOLDER the data folder of the first node"},
	{"restore", "secret", "secure the new farm with the new secret in FILE"},
	{"restore", "ns", "restore only the namespace NS, into a running farm"},
	{"restore", "key", "decrypt with the secret key in FILE"},
	{"token create", "role", "give the token the ROLE read, call, run, work or admin"},
	{"token create", "allow", "let the token start KIND, programs or commands"},
	{"token create", "worker", "create a token with which workers can join"},
	{"token create", "node", "create a token with which nodes can join"},
	{"token create", "expires", "let the token expire after TIME, such as 30d, or never"},
	{"bench", "only", "measure only CASES, such as cell,handler"},
	{"bench", "seconds", "measure for N seconds in each run"},
	{"bench", "dir", "measure the disk of FOLDER"},
	{"chaos", "scenario", "run only the scenarios NAMES, separated by commas"},
	{"chaos", "minutes", "inject faults for N minutes"},
	{"chaos", "seed", "derive the faults and their order from the number SEED"},
}

// contrasts has the sentences with which flags that are easily confused point to each other.
var contrasts = []flagText{
	{jobs, "file", "All inputs get this file; to make an input of each file, use --files"},
	{jobs, "files", "To give one file to all inputs, use --file; to read inputs from a file, use --in"},
	{jobs, "in", "To make an input of each whole file, use --files"},
	{jobs, "continue", "To continue an interrupted job, use --id"},
	{jobs, "id", "To run only changed inputs of a program or command, use --reuse in a new job; to keep the variables of a fold, use --continue"},
	{jobs, "reuse", "To continue an unchanged job, use --id"},
	{"run, job results", "tag", `For Go's build tags, see --tags of "farm map"`},
	{"map", "tags", `Unlike --tag of "farm run", it does not print inputs; --with-inputs does`},
	{allWork, "keep", "For created files, see --keep-files"},
	{allWork, "keep-files", "To choose for how long, use --keep"},
	{jobs + ", job results", "out", "For created files, use --out-dir"},
	{jobs, "out", "This flag is not -o, which takes a template"},
	{jobs + ", job results", "out-dir", "For the results, use --out"},
	{jobs, "o", "To write to a file, use --out"},
	{jobs, "retries", "To go on without a failed input, use --max-failures"},
	{jobs, "max-failures", "To try an input again, use --retries"},
	{jobs, "jobs", "To give each task several CPUs, use --cpus"},
	{jobs, "cpus", "To limit the whole job, use --jobs"},
	{singleTasks, "timeout", "To limit the waiting and all attempts together, use --deadline"},
	{singleTasks, "deadline", "To limit one attempt, use --timeout"},
	{daemons, "allow", "To offer them folders or the network, use --grant"},
	{daemons, "grant", "To run programs and commands at all, use --allow"},
	{"restore", "data", "For a local farm, use --dir"},
	{"restore", "dir", "For a farm on several machines, use --data"},
}
