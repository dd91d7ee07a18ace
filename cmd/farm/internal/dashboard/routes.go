package dashboard

// pages are the answers to GET, by path. Each has its template, its section of the navigation, and
// the function that loads its data.
var pages = map[string]pageRoute{
	"":            {"overview", "Overview", overviewPage},
	"tasks":       {"tasks", "Tasks", tasksPage},
	"confirm":     {"confirm", "Tasks", confirmPage},
	"change":      {"change", "Tasks", changePage},
	"task":        {"task", "Tasks", taskPage},
	"result":      {"value", "Tasks", valuePage},
	"jobs":        {"jobs", "Jobs", jobsPage},
	"job":         {"job", "Jobs", jobPage},
	"loops":       {"loops", "Loops", loopsPage},
	"loop":        {"loop", "Loops", loopPage},
	"namespaces":  {"namespaces", "Namespaces", namespacesPage},
	"namespace":   {"namespace", "Namespaces", namespacePage},
	"variable":    {"value", "Namespaces", valuePage},
	"stream":      {"stream", "Task stream", streamPage},
	"queues":      {"queues", "Queues", queuesPage},
	"queue":       {"queue", "Queues", queuePage},
	"schedules":   {"schedules", "Schedules", schedulesPage},
	"deployments": {"deployments", "Deployments", deploymentsPage},
	"deployment":  {"deployment", "Deployments", deploymentPage},
	"nodes":       {"nodes", "Nodes", nodesPage},
}

// downloads are the answers to GET that browsers save, by path.
var downloads = map[string]download{
	"job-results": {".jsonl", "application/jsonl", writeResults},
	"job-files":   {".tar", "application/x-tar", writeFiles},
}

// actions are the answers to POST, by path.
var actions = map[string]actionFunc{
	"task-retry":      retryTask,
	"task-cancel":     cancelTask,
	"task-remove":     removeTask,
	"change-start":    startChange,
	"change-stop":     stopChange,
	"job-retry":       retryJob,
	"job-cancel":      cancelJob,
	"job-remove":      removeJob,
	"loop-stop":       stopLoop,
	"loop-cut":        cancelRound,
	"loop-retry":      retryLoop,
	"ns-exec":         execCell,
	"ns-restore":      restoreNamespace,
	"ns-fork":         forkNamespace,
	"queue-pause":     pauseQueue,
	"queue-resume":    resumeQueue,
	"queue-set":       limitQueue,
	"schedule-pause":  pauseSchedule,
	"schedule-resume": resumeSchedule,
	"schedule-run":    runSchedule,
	"worker-drain":    drainWorker,
	"worker-resume":   resumeWorker,
}

// anchor is a link with its text.
type anchor struct{ Text, Address string }

// sections returns the entries of the navigation.
func sections() []anchor {
	return []anchor{
		{"Overview", "./"}, {"Tasks", "tasks"}, {"Jobs", "jobs"}, {"Loops", "loops"}, {"Namespaces", "namespaces"},
		{"Deployments", "deployments"}, {"Task stream", "stream"}, {"Queues", "queues"}, {"Schedules", "schedules"}, {"Nodes", "nodes"},
	}
}
