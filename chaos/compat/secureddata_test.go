package compat

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/base/clock"
	"farm/internal/credential"
	"farm/internal/testutil/tier"
)

// exitRefused is the exit code of a command that the farm refuses.
const exitRefused = 4

// denied is the expected output of such a command.
const denied = "(refused)"

// step is a farm command with its expected standard output. token is the name of the file with its
// token, or empty for the administrator.
type step struct {
	what, token string
	command     args
	want        string
}

// securedData lists the content of the data folders and backups of release 0.2. The commands run in
// this order.
var securedData = []step{
	{"token from before a rotation", "teller", args{"exec", "acct-a", "Money"}, `20`},
	{"token outside its namespaces", "teller", args{"get", "ticks", "N"}, denied},
	{"token that reads", "reader", args{"get", "acct-b", "Money"}, `85`},
	{"write with that token", "reader", args{"set", "ticks", "Other", "1"}, denied},
	{"revoked token", "gone", args{"get", "acct-a", "Money"}, denied},
	{"expired token", "brief", args{"get", "acct-a", "Money"}, denied},
	{"result of a transaction", "", args{"task", "wait", "transfer"}, `80`},
	{"its imports and token", "", args{"task", "show", "-o", "{{json .imports}} {{slice .by 0 7}}", "transfer"}, `["acct-a","acct-b"] teller.`},
	{"the same request again", "teller", args{"submit", "--id", "transfer", "-c", `import (a "ns/acct-a"; b "ns/acct-b"); a.Money -= 30; b.Money += 30; b.Money`}, `80`},
	{"failed transaction", "", args{"task", "show", "-o", "{{.state}} {{.attempt}}", "refused"}, `failed 2`},
	{"output of its first attempt", "", args{"logs", "--attempt", "1", "refused"}, `tried`},
	{"delivered message", "", args{"task", "wait", "gift/1"}, `85`},
	{"stored function with imports", "", args{"exec", "report", "Total()"}, `105`},
	{"waiting task", "", args{"task", "show", "-o", "{{.state}}", "rent"}, `queued`},
	{"deposit", "", args{"exec", "acct-a", "Deposit(87)"}, `107`},
	{"task that the deposit wakes", "", args{"task", "wait", "rent"}, `7`},
	{"mailbox", "", args{"exec", "tools", "Box.Take()"}, `"kept"`},
	{"channel", "", args{"exec", "tools", "first, _ := Pipe.Receive(); first"}, `1`},
	{"message that waited for room", "", args{"exec", "tools", "second, _ := Pipe.Receive(); second"}, `2`},
	{"barrier", "", args{"exec", "tools", "round := Gate.Arrive(); Gate.Wait(round); round"}, `1`},
	{"semaphore and counter", "", args{"exec", "tools", "[]int{Permits.Permits, Count.Add(1)}"}, `[2,5]`},
	{"reduction", "", args{"exec", "tools", "Sum.Result(Sum.Add(1, 2, add))"}, `3.5`},
	{"work list", "", args{"exec", "tools", "Work.Done(); item, _ := Work.Take(); item"}, `8`},
	{"queue", "", args{"queue", "show", "-o", "{{.paused}} {{.concurrency}}", "mail"}, `true 4`},
	{"transaction in the paused queue", "", args{"task", "show", "-o", "{{.state}}", "held"}, `queued`},
	{"queue resumes", "", args{"queue", "resume", "mail"}, ``},
	{"transaction from the queue", "", args{"task", "wait", "held"}, ``},
	{"undelivered messages", "", args{"exec", "desk", "Seen"}, `["held","one","two"]`},
	{"large value", "", args{"exec", "large", "Text[399_997:]"}, `"789end"`},
	{"large result", "", args{"task", "wait", "long"}, `"` + strings.Repeat("0123456789", 40_000) + `end"`},
	{"delayed task", "", args{"task", "show", "-o", "{{.state}}", "later"}, `queued`},
	{"schedule", "", args{"cron", "list", "-o", "{{.name}} {{.spec}} {{.zone}} {{.paused}}"}, `nightly 30 2 * * * Europe/Berlin true`},
	{"schedule runs", "", args{"cron", "run-now", "nightly"}, anything},
	{"its transaction", "", args{"exec", "ticks", "N"}, `1`},
	{"fold", "", args{"get", "squares", "All"}, `[1,4,9]`},
	{"failed input of a job", "", args{"job", "failures", "-o", "{{json .input}}", "squares"}, `"x"`},
	{"restore of a version", "", args{"ns", "restore", "--version", "1", "acct-b"}, anything},
	{"version before a transaction", "", args{"get", "acct-b", "Money"}, `50`},
}

// anything is the expected output of a command that only has to succeed.
const anything = "(anything)"

// The current farm opens the secured data folders of release 0.2 and continues their tasks.
func TestSecuredData(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	for _, store := range []string{"wal", "boltdb"} {
		t.Run(store, func(t *testing.T) {
			farm := unpackSecured(t, "testdata/stored/0.2-"+store+".tar.gz", time.Minute)
			farm.mustRun(t, "verify", ".farm/n1")
			checkSecuredData(t, startDev(t, farm.dir, farm.env, "-n", "1"))
		})
	}
}

// The current farm restores the backups of release 0.2, as a whole and by namespace.
func TestReleasedBackups(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	for name, key := range map[string]args{"plain": nil, "encrypted": {"--key", "backup.key"}} {
		t.Run(name, func(t *testing.T) {
			file, err := filepath.Abs("testdata/stored/0.2-" + name + ".backup")
			if err != nil {
				t.Fatal(err)
			}
			farm := unpackSecured(t, "testdata/stored/0.2-wal.tar.gz", time.Minute) // it has the tokens and the key
			withFile := func(command ...string) string { return farm.mustRun(t, append(append(command, key...), file)...) }
			if got := withFile("backup", "verify", "-o", "{{.content.namespaces}}"); got != "8" {
				t.Errorf("the backup has %s namespaces, want 8", got)
			}
			withFile("restore", "--data", "restored", "--keep-tokens")
			farm = startNode(t, farm.dir, farm.env, "--data", "restored")
			checkSecuredData(t, farm)
			withFile("restore", "--ns", "acct-b", "--as", "again")
			if got := farm.mustRun(t, "exec", "again", "Deposit(1)"); got != "86" {
				t.Errorf("the restored namespace has %s, want 86", got)
			}
		})
	}
}

// unpackSecured returns the secured farm of an archive, which is not running yet. Its clock
// continues some time after its data was made.
func unpackSecured(t *testing.T, archive string, later time.Duration) *dev {
	t.Helper()
	dir := t.TempDir()
	unpack(t, archive, dir)
	return &dev{dir: dir, env: []string{
		clock.Variable + "=" + clockAt(t, madeAt(t, dir).Add(later)),
		credential.ConfigVariable + "=" + t.TempDir(),
		"FARM_TOKEN_FILE=.farm/secret",
	}}
}

// madeAt returns the time at which the data of an unpacked archive was made.
func madeAt(t *testing.T, dir string) time.Time {
	t.Helper()
	made, err := time.Parse(time.RFC3339Nano, readText(t, dir, "made.txt"))
	if err != nil {
		t.Fatal(err)
	}
	return made
}

const day = 24 * time.Hour

// moveClock lets the next start of a stored farm happen some time after its data was made.
func (d *dev) moveClock(t *testing.T, later time.Duration) {
	t.Helper()
	d.env = append(d.env, clock.Variable+"="+clockAt(t, madeAt(t, d.dir).Add(later)))
}

func checkSecuredData(t *testing.T, farm *dev) {
	audit := farm.mustRun(t, "audit", "-o", "{{.number}} {{.time}} {{.by}} {{.action}} {{.object}}")
	if want := readText(t, farm.dir, "audit.txt"); !strings.HasPrefix(audit, want) {
		t.Errorf("the audit log is\n%s\nIt must begin with\n%s", audit, want)
	}
	farm.follow(t, securedData)
}

// follow runs the commands of the steps in their order, and compares their output.
func (d *dev) follow(t *testing.T, steps []step) {
	t.Helper()
	for _, c := range steps {
		command := d.command(t, c.command...)
		if c.token != "" {
			command.Env = append(command.Env, "FARM_TOKEN_FILE="+c.token+".token")
		}
		out, err := command.Output()
		got := strings.TrimSuffix(string(out), "\n")
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == exitRefused && c.want == denied {
			continue
		} else if ok {
			err = fmt.Errorf("%w: %s", err, exit.Stderr)
		}
		if err != nil || got != c.want && c.want != anything {
			t.Errorf("%s: farm %s printed %.200q, not %.200q (%v)", c.what, strings.Join(c.command, " "), got, c.want, err)
		}
	}
}
