package scheduler

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"farm/internal/chunk"
	"farm/scheduler/record"
)

var update = flag.Bool("update", false, "write the transcripts as the state makes them")

// TestTranscripts applies the commands in testdata/*.txt. A line at the margin is a command.
// The indented lines below it are the answer of the state and its effects. The flag -update
// writes the answers again, so that the diff shows the changes.
//
//	at SECONDS                          set the clock
//	portions                            shrink each work budget to one task; "at" begins the next entry
//	up WORKER [inc=N] [slots=N] [has=THING,THING]   add a worker, or a new incarnation of it
//	       [cpus=N] [gib=N] [gpu=N] [ends=SECONDS] [held=ID/ATTEMPT,ID/ATTEMPT]
//	order WORKER drain|use|stop
//	offer WORKER [inc=N] [cpus=N] [gib=N] [gpu=N] [ends=SECONDS]
//	lost WORKER [inc=N] [began=ID,ID] [guess]
//	drain WORKER / undrain WORKER
//	slots WORKER [inc=N] [slots=N]
//	queue Q [pause|resume] [conc=N] [rate=N/SECONDS] [burst=N] [keyconc=N] [keyrate=N/SECONDS] [keyburst=N]
//	queues                              show all queues
//	next                                show the next deadline
//	why ID ...                          show why tasks wait
//	upload PART,PART [owner=W]          upload chunks; the name of a chunk is its content
//	submit ID [ns=N] [patch|drop] [put=K:V,K:V] [parts=K:PART+PART,K:PART] [del=K] [require=K:V,K] [when=VERSION]
//	       [job=J] [retries=N] [inputs=N] [prio=N] [delay=SECONDS] [body=BYTES] [restore=VERSION] [fork=NS] [needs=THING,THING] [queue=Q] [key=K] [unique=KEY,queued|running|SECONDS]
//	       [reads=NS,NS] [writes=NS,NS] [after=ID,ID] [backoff=SECONDS] [within=SECONDS] [input=POSITION] [cpus=N] [gib=N] [gpu=N] [duration=SECONDS]
//	       [work=KIND] [program=ARCH:PART,ARCH:PART] [shared=PART] [in=PART]   the kind and the attachments
//	       [sum=TEXT]                       a fingerprint, which is equal for equal texts
//	schedule NAME ...                   put a schedule, with the words of submit; unschedule NAME, run NAME
//	read ID NS ...                      a client or handler reads namespaces; transactions read when they are assigned
//	commit ID [writes=NS,NS] [drops=NS,NS]   submit the reads of ID with these writes and removals
//	reserve ID NS ...                   reserve namespaces for a commit, or renew the reservation
//	line NS ...                         show the queues of namespaces
//	complete ID [attempt=N] [worker=W] [inc=N] [epoch=N] [base=N] [took=MILLISECONDS]
//	       [put=K:V] [parts=K:PART+PART] [del=K] [fail=CAUSE] [wrong=CAUSE] [stopped] [snooze=SECONDS] [out=BYTES]
//	       [unfit=CAUSE] [disturbed=CAUSE]  a fault of the worker
//	       [elsewhere=CAUSE]                the worker does not see the folder
//	       [result=PART+PART]               a large result
//	       [files=PART]                     output files
//	       [submits=ID@JOB:NS,ID] [kind=N]  submitted tasks; an ID that begins with '/' is
//	       appended to the ID of the task
//	       [writes=NS,NS] [drops=NS,NS] [lacks=NS,NS] [incomplete] [blocked] [noaccess]   a write sets item "by" to ID
//	       [guard=N] [in=NS] [channel] [closes] [room] [sent]   the fields of Condition
//	       By default, the report is of the current attempt.
//	return WORKER ID[/ATTEMPT] ...
//	cancel ID, retry ID, discard ID
//	level [to=N]                        raise the feature level, to the newest if N is not given
//	open JOB [fold=N] [ordered] [work=KIND] [program=ARCH:PART] [shared=PART], seal JOB [total=N], stop JOB, unjob JOB (remove it)
//	limit JOB conc=N
//	speculation JOB cells|always|never  set the mode of a job
//	host WORKER hash=N                  set the machine of a worker
//	tallies JOB                         show what each worker has done
//	speculate                           apply Speculate if it is due
//	seconds JOB                         show the typical duration and the second attempts of a job
//	save ID attempt=N data=TEXT         save a checkpoint, and show the one that the attempt would load
//	replace JOB task=ID by=ID,... [round=N] [more]
//	tick
//	show NAME ...                       show tasks, namespaces, workers or jobs
//	health WORKER ...                   show the works for which workers are quarantined
//	history NAMESPACE                   show the kept versions
//	parts                               show the chunks, and those without references
//	files                               show the bytes of files, and the spares
//	reload                              load the state again from its records
//
// transcript_objects_test.go has the commands for deployments and methods, and
// transcript_steps_test.go for loops.
func TestTranscripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no transcripts: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			was, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			p := &player{s: mustLoad(plainRecords{}), t: t, reads: map[string][]record.ContentVersion{}}
			is := p.play(string(was))
			if *update {
				if err := os.WriteFile(file, []byte(is), 0o644); err != nil {
					t.Fatal(err)
				}
				return
			}
			a, b := strings.Split(string(was), "\n"), strings.Split(is, "\n")
			for i := range max(len(a), len(b)) {
				if i >= len(a) || i >= len(b) || a[i] != b[i] {
					t.Fatalf("%s:%d: it is now\n%s", file, i+1, strings.Join(b[max(0, min(i-3, len(b))):min(i+6, len(b))], "\n"))
				}
			}
		})
	}
}

type player struct {
	s *State
	t *testing.T
	f fields

	reads map[string][]record.ContentVersion // by task
}

// fields are the words of a command line.
type fields struct {
	words []string
	t     *testing.T
}

func (f fields) has(word string) bool {
	for _, w := range f.words[1:] {
		if w == word {
			return true
		}
	}
	return false
}

func (f fields) text(key, other string) string {
	for _, w := range f.words[1:] {
		if v, ok := strings.CutPrefix(w, key+"="); ok {
			return strings.ReplaceAll(v, "_", " ")
		}
	}
	return other
}

func (f fields) number(key string, other int64) int64 {
	v := f.text(key, "")
	if v == "" {
		return other
	}
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil {
		f.t.Fatalf("%v: %v", f.words, err)
	}
	return n
}

func (f fields) list(key string) []string {
	if v := f.text(key, ""); v != "" {
		return strings.Split(v, ",")
	}
	return nil
}

func (f fields) items(key string) (items []record.Item) {
	for _, w := range f.list(key) {
		k, v, has := strings.Cut(w, ":")
		it := record.Item{Key: k}
		if has {
			it.Value = []byte(v)
		}
		items = append(items, it)
	}
	return items
}

func (p *player) play(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		if strings.HasPrefix(line, "  ") {
			continue
		}
		fmt.Fprintln(&out, line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		p.f = fields{strings.Fields(line), p.t}
		for _, l := range p.do() {
			fmt.Fprintln(&out, " ", l)
		}
	}
	return out.String()
}

func (p *player) do() (out []string) {
	switch p.f.words[0] {
	case "at":
		n, err := strconv.ParseFloat(p.f.words[1], 64)
		if err != nil {
			p.t.Fatal(err)
		}
		p.s.Advance(int64(n * float64(record.Second)))
		return p.take()
	case "show":
		for _, name := range p.f.words[1:] {
			out = append(out, p.show(name))
		}
		return out
	case "health":
		for _, id := range p.f.words[1:] {
			for _, a := range p.s.QuarantinedFor(p.s.Worker(id)) {
				out = append(out, fmt.Sprintf("%s is set aside for %s until %d: task %s, %s", id, a.Work, a.Until/record.Second, a.Task, a.Cause))
			}
		}
		return out
	case "history":
		for _, v := range p.s.History(p.f.words[1]) {
			out = append(out, fmt.Sprintf("version %d at %v by %s, %d changed, restorable %v", v.Number, float64(v.Made)/float64(record.Second), v.Task, v.Changed, v.Restorable))
		}
		return out
	case "read":
		p.reads[p.f.words[1]] = p.s.contentVersions(p.f.words[2:])
		return nil
	case "line":
		return p.lines()
	case "parts":
		return p.parts()
	case "files":
		spares, size := p.s.blobs.Files.Spares()
		return []string{fmt.Sprintf("%d bytes of files, %d spares with %d bytes", record.MaxFileBytes-p.s.FileSpace().Room(), len(spares), size)}
	case "queues":
		return p.queues()
	case "next":
		return []string{fmt.Sprint(float64(p.s.NextDeadline()) / float64(record.Second))}
	case "why":
		for _, id := range p.f.words[1:] {
			out = append(out, id+": "+p.s.WaitsFor(p.s.Task(id)))
		}
		return out
	case "upload":
		for _, text := range strings.Split(p.f.words[1], ",") {
			r := p.s.Step(&record.Upload{Owner: p.f.text("owner", ""), Hash: chunk.HashOf([]byte(text)), Bytes: []byte(text)})
			out = append(out, fmt.Sprintf("%s %s", text, r.Code))
		}
		return append(out, p.s.take()...)
	case "speculate", "seconds", "save", "tallies":
		return p.speculation()
	case "versions":
		return p.versions()
	case "rounds":
		return p.showRounds()
	case "seats":
		return p.showAllocations()
	case "bundles":
		return p.showBundles()
	case "drafts":
		return p.showWorkingCopies()
	case "explain":
		return p.explain()
	case "reload":
		p.s = mustLoad(p.s.settled())
		return nil
	}
	r := p.s.Step(p.withToken(p.command()))
	answer := r.Code.String()
	if r.Detail != "" {
		answer += ": " + r.Detail
	}
	return append([]string{answer}, p.take()...)
}

func (p *player) command() record.Command {
	f := p.f
	name := ""
	if len(f.words) > 1 {
		name = f.words[1]
	}
	if c := p.objectCommand(name); c != nil {
		return c
	}
	if c := p.loopCommand(name); c != nil {
		return c
	}
	inc := uint64(1)
	if w := p.s.Worker(name); w != nil {
		inc = w.Incarnation
	}
	inc = uint64(f.number("inc", int64(inc)))
	switch f.words[0] {
	case "up":
		return &record.WorkerUp{Worker: name, Incarnation: inc, Slots: uint32(f.number("slots", 1)), Has: f.list("has"), Offer: f.offer(), Held: p.attempts(f.list("held"))}
	case "order":
		return &record.OrderWorker{Worker: name, Order: map[string]record.WorkerOrder{"drain": record.OrderDrain, "use": record.OrderUse, "stop": record.OrderStop}[f.words[2]]}
	case "host":
		return &record.WorkerHost{Worker: name, Incarnation: inc, Host: uint64(f.number("hash", 0))}
	case "offer":
		return &record.WorkerOffers{Worker: name, Incarnation: inc, Offer: f.offer()}
	case "lost":
		return &record.WorkerLost{Worker: name, Incarnation: inc, Began: p.attempts(f.list("began")), Guess: f.has("guess"), Cause: "no heartbeat"}
	case "drain", "undrain":
		return &record.DrainWorker{Worker: name, Drain: f.words[0] == "drain"}
	case "slots":
		return &record.WorkerSlots{Worker: name, Incarnation: inc, Slots: uint32(f.number("slots", 0))}
	case "submit":
		return p.submit(name)
	case "complete":
		return p.complete(name)
	case "commit":
		return p.access(name).CommitTask(name)
	case "reserve":
		return record.Reserve(name, f.words[2:])
	case "return":
		return &record.Return{Worker: name, Incarnation: inc, Attempts: p.attempts(f.words[2:])}
	case "cancel":
		return &record.Cancel{ID: name}
	case "open":
		return &record.OpenJob{ID: name, Fold: f.text("fold", ""), Ordered: f.has("ordered"), Work: f.text("work", ""), Attached: f.attachments()}
	case "schedule":
		return &record.PutSchedule{Name: name, CatchUp: record.CatchUpNone, Next: record.Retention * 1000, Replace: true, Task: p.submit("").(*record.Submit)}
	case "unschedule":
		return &record.ChangeSchedule{Name: name, Change: record.Remove}
	case "run":
		return &record.ChangeSchedule{Name: name, Change: record.RunNow, ID: "1"}
	case "seal":
		return &record.SealJob{ID: name, Total: uint64(f.number("total", 0))}
	case "stop":
		return &record.CancelJob{ID: name}
	case "unjob":
		return &record.RemoveJob{ID: name}
	case "limit":
		return &record.LimitJob{ID: name, Concurrency: uint32(f.number("conc", 0))}
	case "attend":
		return &record.AttendJob{ID: name, Attendance: record.Attendance(f.number("as", 0))}
	case "speculation":
		return &record.SpeculateJob{ID: name, Mode: record.SpeculationMode(slices.Index([]string{"cells", "always", "never"}, f.words[2]))}
	case "replace":
		return p.replace(name)
	case "queue":
		return p.setQueue(name)
	case "retry":
		return &record.Retry{ID: name, Selected: f.has("selected")}
	case "discard":
		return &record.RemoveTask{ID: name}
	case "level":
		return &record.RaiseLevel{Level: uint64(f.number("to", record.NewestLevel))}
	case "portions":
		return &record.SetMemory{Bytes: MemoryForSmallWorkBudgets, Node: "n1"}
	case "tick":
		return &record.Tick{}
	}
	p.t.Fatalf("what is %v", f.words)
	return nil
}

func (p *player) change() record.Delta {
	c := record.Delta{Put: p.f.items("put"), Delete: p.f.list("del"), Require: p.f.items("require")}
	if v := p.f.number("when", -1); v >= 0 {
		c.At = uint64(v) + 1
	}
	for _, w := range p.f.list("parts") {
		k, list, _ := strings.Cut(w, ":")
		c.Put = append(c.Put, record.Item{Key: k, Manifest: manifestOf(list)})
	}
	c.Sort()
	return c
}

// manifestOf returns the manifest of a value. The list contains its chunks with '+' between
// them.
func manifestOf(list string) *chunk.Manifest {
	m := &chunk.Manifest{}
	for _, text := range strings.Split(list, "+") {
		m.Chunks, m.Size = append(m.Chunks, chunk.HashOf([]byte(text))), m.Size+uint64(len(text))
	}
	return m
}

// manifest returns the manifest in a word, or nil.
func (f fields) manifest(key string) *chunk.Manifest {
	if list := f.text(key, ""); list != "" {
		return manifestOf(list)
	}
	return nil
}

func (f fields) attachments() *record.Attachments {
	a := &record.Attachments{Shared: f.manifest("shared"), Input: f.manifest("in")}
	for _, w := range f.list("program") {
		arch, list, _ := strings.Cut(w, ":")
		a.Program = append(a.Program, record.Executable{Arch: arch, Content: *manifestOf(list)})
	}
	if a.Parts() == 0 {
		return nil
	}
	return a
}

// parts lists the stored chunks by their content.
func (p *player) parts() (out []string) {
	p.s.rec.Scan("p/", "", func(k string, rec []byte) bool {
		h := chunk.Hash([]byte(k[2:]))
		c, _ := p.s.blobs.Chunks.Count(h)
		text := fmt.Sprintf("%s: %d references", rec[1:], c.Refs)
		if l := p.s.blobs.Chunks.Lease(h); l != nil {
			text += fmt.Sprintf(", kept until %v for %q", float64(l.Until)/float64(record.Second), l.Owner)
		}
		out = append(out, text)
		return true
	})
	slices.Sort(out)
	n, bytes := p.s.Uploads()
	return append(out, fmt.Sprintf("%d of %d bytes wait to be used", n, bytes))
}

func (p *player) submit(id string) record.Command {
	f := p.f
	c := &record.Submit{ID: id, Namespace: f.text("ns", ""), Job: f.text("job", ""), Kind: record.Run, Retries: uint32(f.number("retries", 0)),
		Inputs: uint64(f.number("inputs", 0)), Priority: int32(f.number("prio", 0)), Delay: f.number("delay", 0) * record.Second, Body: make([]byte, f.number("body", 0)),
		Options: &record.TaskOptions{Needs: f.list("needs"), Queue: f.text("queue", ""), Key: f.text("key", ""), Unique: f.unique()}}
	c.Step = f.text("step", "")
	o := c.Options
	o.After = f.list("after")
	if o.After != nil {
		o.AfterWhen = record.AllFinished
	}
	o.Requires, o.Work, o.Attached = f.requirements(), f.text("work", ""), f.attachments()
	if text := f.text("sum", ""); text != "" {
		o.Fingerprint = &record.WorkFingerprint{Sum: chunk.HashOf([]byte(text))}
	}
	o.Sharing = importing(f.list("reads"), f.list("writes"))
	o.Backoff, o.BackoffMax, o.Within = f.number("backoff", 0)*record.Second, f.number("backoff", 0)*record.Second, f.number("within", 0)*record.Second
	if first := f.number("input", -1); first >= 0 {
		o.Span, c.Inputs = record.Span{First: uint64(first), Count: 1}, 1
	}
	switch {
	case f.has("patch"):
		x := p.change()
		c.Kind, c.Body = record.Patch, x.Encode()
		if x.HasChunks() {
			c.Kind = record.PatchChunks
		}
	case f.has("drop"):
		c.Kind = record.Drop
	case f.text("restore", "") != "":
		c.Kind, c.Body = record.Restore, record.RestoreBody(uint64(f.number("restore", 0)))
	case f.text("fork", "") != "":
		c.Kind, c.Body = record.Fork, record.ForkBody(f.text("fork", ""))
	}
	return c
}

func (p *player) complete(id string) record.Command {
	f := p.f
	if namespace, isHead := strings.CutPrefix(id, "@"); isHead {
		id = p.s.Head(namespace).ID
	}
	c := &record.Complete{Task: id, Status: record.Success, Delta: p.change(), Outcome: make([]byte, f.number("out", 0)), Duration: f.number("took", 1000) * 1e6}
	if t := p.s.Task(id); t != nil {
		c.Attempt, c.Worker, c.Incarnation, c.Epoch = t.Attempt, t.Worker, t.Incarnation, t.Epoch
		if n := p.s.Namespace(t.Namespace); n != nil {
			c.BaseVersion = n.Version
		}
		if t.InAdvance() {
			c.BaseVersion = sumOfVersions(p.s, t)
		}
	}
	c.Attempt = uint32(f.number("attempt", int64(c.Attempt)))
	if a := p.s.Task(id).LiveAttempt(c.Attempt); a != nil {
		c.Worker, c.Incarnation = a.Worker, a.Incarnation
	}
	c.Worker = f.text("worker", c.Worker)
	c.Incarnation = uint64(f.number("inc", int64(c.Incarnation)))
	c.Epoch = uint64(f.number("epoch", int64(c.Epoch)))
	c.BaseVersion = uint64(f.number("base", int64(c.BaseVersion)))
	c.InputsDone = uint64(f.number("done", 0))
	if list := f.text("result", ""); list != "" {
		c.LargeResult = manifestOf(list)
	}
	c.Files = f.manifest("files")
	switch {
	case f.text("fail", "") != "":
		c.Status, c.Cause = record.Failure, f.text("fail", "")
	case f.text("wrong", "") != "":
		c.Status, c.Cause = record.Permanent, f.text("wrong", "")
	case f.text("unfit", "") != "":
		c.Status, c.Cause = record.Unfit, f.text("unfit", "")
	case f.text("disturbed", "") != "":
		c.Status, c.Cause = record.Disturbed, f.text("disturbed", "")
	case f.text("elsewhere", "") != "":
		c.Status, c.Cause = record.Elsewhere, f.text("elsewhere", "")
	case f.has("stopped"):
		c.Status = record.Stopped
	case f.text("snooze", "") != "":
		c.Status, c.Wait = record.Snoozed, f.number("snooze", 0)*record.Second
	}
	p.addAccess(c)
	p.addMessages(c)
	p.addWorkingCopy(c)
	for _, w := range f.list("submits") {
		child, ns, _ := strings.Cut(w, ":")
		child, job, _ := strings.Cut(child, "@")
		if strings.HasPrefix(child, "/") {
			child = id + child
		}
		c.Submits = append(c.Submits, &record.Submit{ID: child, Namespace: ns, Job: job, Kind: record.Kind(f.number("kind", int64(record.Run)))})
	}
	return c
}

func (p *player) replace(job string) record.Command {
	c := &record.Replace{Job: job, Round: uint64(p.f.number("round", 1)), Task: p.f.text("task", ""), Last: !p.f.has("more")}
	for _, id := range p.f.list("by") {
		c.Items = append(c.Items, record.Replacement{ID: id, Body: []byte("again")})
	}
	return c
}

// attempts reads a list of attempts. Each is written as TASK/NUMBER, or as TASK for the newest
// attempt.
func (p *player) attempts(words []string) (out []record.AttemptRef) {
	for _, w := range words {
		task, number, given := strings.Cut(w, "/")
		a := record.AttemptRef{Task: task}
		if t := p.s.Task(task); t != nil {
			a.Number = t.Attempt
		}
		if given {
			n, err := strconv.ParseUint(number, 10, 32)
			if err != nil {
				p.t.Fatal(err)
			}
			a.Number = uint32(n)
		}
		out = append(out, a)
	}
	return out
}

// show describes a task, namespace, worker or job in one line.
func (p *player) show(name string) string {
	s := p.s
	if t := s.Task(name); t != nil {
		text := fmt.Sprintf("task %s %s, attempt %d", t.ID, t.State, t.Attempt)
		if t.Failures+t.Losses > 0 {
			text += fmt.Sprintf(", %d failed, %d lost %q", t.Failures, t.Losses, t.Causes)
		}
		if a := t.SecondAttempt(); a != nil {
			text += fmt.Sprintf(" on %s and attempt %d on %s", t.Worker, a.Attempt, a.Worker)
		}
		if t.Cancelling {
			text += ", being cancelled"
		}
		if t.Parent != "" {
			text += fmt.Sprintf(", of %s, depth %d", t.Parent, t.Depth)
		}
		if o := t.Options; o != nil && o.Sharing != nil {
			text += fmt.Sprintf(", imports %v, %d conflicts, rerun by %q", o.ImportNames(), o.Sharing.Conflicts, o.Sharing.RerunBy)
		}
		return text
	}
	if n := s.Namespace(name); n != nil {
		text := fmt.Sprintf("namespace %s version %d, held by %q in epoch %d, %d of %d running:", n.Name, n.Version, n.Worker, n.Epoch, n.Running, n.Queue())
		s.Items(name, 0, func(k string, v []byte, version uint64) { text += fmt.Sprintf(" %s=%s@%d", k, v, version) })
		return text
	}
	if w := s.Worker(name); w != nil {
		return fmt.Sprintf("worker %s/%d busy %d of %d, %d assigned", w.ID, w.Incarnation, w.Busy(), w.Slots, w.Assigned())
	}
	if j := s.Job(name); j != nil {
		text := fmt.Sprintf("job %s: %d of %d succeeded, %d failed, %d of %d folded, first error %q, last fold %q, finished %v",
			j.ID, j.Succeeded, j.Total, j.Failed, j.Folded, j.Folds, j.FirstError, j.LastFold, j.Finished > 0)
		if j.Inputs > 0 {
			text += fmt.Sprintf(", %d of %d inputs done, round %d, unfinished:", j.Done, j.Inputs, j.Round)
			for _, u := range s.Unfinished(name, 0, 100) {
				text += " " + u.Task
			}
		}
		return text
	}
	return "no " + name
}
