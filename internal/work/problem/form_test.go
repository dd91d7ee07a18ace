package problem

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
)

func failing(o *api.Overview) func(*Facts) {
	return func(f *Facts) { f.Overview = o }
}

func withWorker(w *api.WorkerInfo, change func(*Facts)) func(*Facts) {
	return func(f *Facts) {
		f.Status.Workers = append(f.Status.Workers, w)
		change(f)
	}
}

// furtherProblems has the problems and the forms that singleProblems lacks. A new problem needs an
// entry in one of them.
var furtherProblems = []func(*Facts){
	func(f *Facts) { f.Paused = true },
	func(f *Facts) {
		f.Limits = []*api.LimitUsage{{Name: "kept_failures", Object: "ns=bob", Used: 9, Max: 10},
			{Name: "kept_failure_bytes", Object: "method=Mail.Send ns=mail-*", Used: 10, Max: 10}}
	},
	func(f *Facts) { f.Overview.Waiting[0].Stuck, f.Overview.Waiting[0].Cause = true, "failures" },
	func(f *Facts) { f.Status.Level, f.LargestLoops = 10, []*api.Step{{Id: "film", FileBytes: 9 << 20}} },
	func(f *Facts) {
		f.LargestLoops = slices.Repeat([]*api.Step{{Id: "film", FileBytes: 9 << 20}}, MaxListedLoops)
	},
	func(f *Facts) { f.Status.Nodes[0].Voter, f.Status.Nodes[1].Reachable = true, false },
	func(f *Facts) {
		f.Limits, f.Backlog = []*api.LimitUsage{{Name: memoryLimit, Object: "n1", Used: 9, Max: 10}}, "9 tasks of jobs in queue q"
	},
	func(f *Facts) {
		f.Limits, f.Backlog = []*api.LimitUsage{{Name: memoryLimit, Object: "n1", Used: 1, Max: 1}}, "9 finished tasks that objects still want"
	},
	func(f *Facts) {
		for name := range listCommands {
			f.Limits = append(f.Limits, &api.LimitUsage{Name: name, Used: 1, Max: 1})
		}
	},
	func(f *Facts) {
		f.Status.Nodes[0].Copies = &api.CopiesReport{Lacking: 1, Digest: []byte("a"), LackingFor: int64(time.Hour)}
	},
	func(f *Facts) {
		lacking := &api.CopiesReport{Lacking: 2, LackingFor: int64(time.Hour)}
		f.Status.Nodes[0].Copies, f.Status.Nodes[1].Copies, f.LostUsers = lacking, lacking, []string{"job a", "namespace b"}
	},
	func(f *Facts) {
		f.Callers = slices.Repeat([]Caller{{Token: "web", Expires: now + 1, Lifetime: 2 * ExpiryWarning}}, 2)
	},
	func(f *Facts) { f.Overview.Waiting[0].Stuck, f.Overview.Waiting[0].Held = true, true },
	func(f *Facts) { f.Overview.Waiting[0].Stuck, f.Overview.Waiting[0].Cause = true, "node-memory" },
	func(f *Facts) { f.Overview.Waiting[0].Stuck, f.Overview.Waiting[0].Cause = true, "handler" },
	func(f *Facts) {
		f.Schedules[0].Problem = `tick.1: limit: no room for a file: remove the tasks of finished jobs with "farm task remove"`
	},
	func(f *Facts) {
		f.Loops = []*api.Step{{Id: "heat", Problem: "task a waits in farm.Wait; if it needs them, cancel the waiting tasks"}}
	},
	func(f *Facts) {
		f.Loops, f.RoundWaits = []*api.Step{{Id: "heat"}}, map[string]string{"heat": "round 2 waits for worker w, which runs job j"}
	},
	func(f *Facts) { f.ExpiredFailures = map[string]ExpiredFailures{"q": {Count: 2, Last: "pay"}} },
	func(f *Facts) { f.Status.Retention = &api.Retention{Queues: []*api.QueueRetention{{}}} },
	func(f *Facts) {
		f.Overview.Stalling = []*api.Straggler{{Job: "j", Worker: "w1", Inputs: 9, Age: int64(MaxStall)}}
	},
	func(f *Facts) {
		f.Status.Workers[0].Node, f.Status.Workers[0].SetAside = "n1", []*api.SetAside{{Work: "job a"}}
	},
	withWorker(&api.WorkerInfo{Id: "w", Slots: 2}, func(f *Facts) {
		f.SlotOccupants = map[string][]SlotOccupant{"w": {{Deployment: "a-*"}, {Deployment: "b-*", Slots: 7}}}
		f.Shortages = map[string][]*api.SlotShortage{"w": {{Deployment: "c"}, {Deployment: "d", Method: "D.Read"}}}
	}),
	func(f *Facts) {
		f.Reads = []FailingReads{{Deployment: "a-*", NoWorker: true}, {Deployment: "b-*", Method: "B.Get", Timeouts: 3, Last: "b-1"}}
	},
	failing(&api.Overview{RetryingTasks: 1, Retrying: []*api.FailureGroup{{Cause: "returned: workers keep stopping", Count: 1, Task: "a"}}}),
	failing(&api.Overview{Owed: &api.FailureGroup{Count: 1}}),
	failing(&api.Overview{Unheard: &api.FailureGroup{Count: 1}, Awaited: &api.FailureGroup{Count: 1}, Unconfirmed: &api.FailureGroup{Count: 1}}),
}

func allProblems() (all []*api.Problem) {
	for _, change := range slices.AppendSeq(slices.Clone(furtherProblems), maps.Values(singleProblems)) {
		f := healthy()
		change(&f)
		all = append(all, Find(f)...)
	}
	return all
}

var (
	// changesMany matches words that advise a change of tasks, which only a command may do.
	changesMany = regexp.MustCompile(`(?i)(^|[,;:] |\b(or|and|to|then) )(retry|cancel|remove)\b`)
	// changesWork matches a command that changes work, and captures its arguments.
	changesWork = regexp.MustCompile(`^farm (?:task|job) (?:retry|cancel|remove)(.*)`)
	oneName     = regexp.MustCompile(`^ [^-\s]\S*$`)
	commandName = regexp.MustCompile(`\bfarm (task|job|queue|node|worker|cron|token|ns|deploy|restore|status)`)
)

// checkForm checks both rules for a problem.
func checkForm(t *testing.T, message, remedy string) {
	t.Helper()
	lead, command := SplitRemedy(remedy)
	words := message + ": " + lead
	if n := len(strings.Fields(words)); n > MaxWords || strings.Contains(message, "…") {
		t.Errorf("%q has more than %d words", words, MaxWords)
	}
	words = strings.TrimSuffix(words, endKeptFailures)
	if strings.Contains(message, ". ") || strings.Contains(message, "; ") {
		t.Errorf("%q is more than one sentence", message)
	}
	if command == "" || commandName.MatchString(words) || strings.Count(command, "farm ") != 1 {
		t.Errorf("%q and %q do not have exactly one command, at the end", message, remedy)
	}
	change := changesWork.FindStringSubmatch(command)
	isSelection := change != nil && !oneName.MatchString(change[1])
	if isSelection || changesMany.MatchString(words) {
		t.Errorf("%q and %q advise a change of a selection", message, remedy)
	}
}

func TestEachProblemIsOneSentenceAndOneCommand(t *testing.T) {
	kinds := map[Kind]bool{}
	for _, p := range allProblems() {
		kinds[Kind(p.Kind)] = true
		checkForm(t, p.Message, p.Remedy)
	}
	for _, kind := range Kinds {
		if !kinds[kind] {
			t.Errorf("no problem of the kind %s is checked: add one to furtherProblems", kind)
		}
	}
}

func TestEachAlertIsOneSentenceAndOneCommand(t *testing.T) {
	rules, err := os.ReadFile("../../../packaging/monitoring/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	text := regexp.MustCompile(`\{\{.*?}}`).ReplaceAllString(string(rules), "x")
	alerts := regexp.MustCompile(`summary: "(.*)"\s+description: "(.*)"`).FindAllStringSubmatch(text, -1)
	if want := strings.Count(text, "- alert:"); len(alerts) != want {
		t.Errorf("%d of %d alerts have a summary and a description", len(alerts), want)
	}
	for _, a := range alerts {
		checkForm(t, a[1], a[2])
	}
}

// TestWalkReachesEachProblem finds the calls of finder.add in the source, so that no new problem
// escapes the rules.
func TestWalkReachesEachProblem(t *testing.T) {
	problems := allProblems()
	for _, format := range formatsInSource(t) {
		pattern := regexp.MustCompile(regexp.MustCompile(`%[^a-z]*[a-z]`).ReplaceAllString(regexp.QuoteMeta(format), ".*"))
		if !slices.ContainsFunc(problems, func(p *api.Problem) bool { return pattern.MatchString(p.Message) }) {
			t.Errorf("no test has the problem %q: add it to furtherProblems", format)
		}
	}
}

// formatsInSource returns the string literals in the format of each problem.
func formatsInSource(t *testing.T) (formats []string) {
	t.Helper()
	const formatArgument = 3
	collect := func(n ast.Node) bool {
		if x, ok := n.(*ast.BasicLit); ok {
			format, _ := strconv.Unquote(x.Value)
			formats = append(formats, format)
		}
		return true
	}
	names, _ := filepath.Glob("*.go")
	for _, name := range names {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(file) {
			if call, ok := n.(*ast.CallExpr); ok && isAdd(call.Fun) {
				ast.Inspect(call.Args[formatArgument], collect)
			}
		}
	}
	if len(formats) < len(Kinds) {
		t.Fatalf("the source has only the formats %q", formats)
	}
	return formats
}

func isAdd(function ast.Expr) bool {
	x, ok := function.(*ast.SelectorExpr)
	return ok && x.Sel.Name == "add"
}

func TestFailedTasks(t *testing.T) {
	failed := map[string]uint64{"failed": 10}
	for want, o := range map[string]*api.Overview{
		"10 tasks have failed, 8 of them in job render. See: farm task list --state failed": {Tasks: failed, FailedJob: "render", FailedInJob: 8},
		"10 tasks have failed in job render. See: farm task list --state failed":            {Tasks: failed, FailedJob: "render", FailedInJob: 10},
		"10 tasks have failed. See: farm task list --state unheard":                         {Tasks: failed, Answers: maxListedAnswers + 1},
	} {
		if found := Find(Facts{Overview: o}); len(found) != 1 || found[0].Message+". "+found[0].Remedy != want {
			t.Errorf("got %v, want %s", found, want)
		}
	}
}

func TestKeptFailures(t *testing.T) {
	for destination, flags := range map[string]string{"method=Mail.Send ns=mail-*": " --method 'Mail.Send' --ns 'mail-*'", "ns=*": " --ns '*'", "handler=*": ""} {
		found := Find(Facts{Limits: []*api.LimitUsage{{Name: "kept_failures", Object: destination, Used: 5, Max: 5}}})
		want := `Use these flags with "farm task retry" or "farm task remove": farm task list --state failed` + flags
		if len(found) != 1 || !strings.HasSuffix(found[0].Message, "held back") || found[0].Remedy != want {
			t.Errorf("%s has the problems %v", destination, found)
		}
	}
}

func TestLongCauseIsCut(t *testing.T) {
	found := Find(Facts{Loops: []*api.Step{{Id: "heat", Problem: strings.Repeat("word ", 100)}}})
	if words := strings.Fields(found[0].Message); len(words) != MaxWords-1 || words[len(words)-1] != "word…" {
		t.Errorf("got %q", found[0].Message)
	}
}
