package examples

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/base/net/ports"
	"farm/internal/testutil/tier"
	"farm/localfarm"
)

const (
	operatePage = "../docs/nodes.md"
	backupPage  = "../docs/backup.md"
)

// site has the three machines of docs/nodes.md. Each machine is a folder, and its addresses are ports on loopback.
type site struct {
	*testing.T
	dir       string
	addresses *strings.Replacer
	prelude   string
	steps     map[string][]string // blocks of commands, by the heading above them
}

// standIns take the place of the commands that need root or another machine. $MACHINE is the folder of the machine.
// A command waits only a few seconds for a node, so "systemctl start" returns when the node serves clients. "systemctl enable"
// cannot do that, because its node may need the others first.
const standIns = `set -e
sudo() { if [ "$1" = -u ]; then shift 2; fi; "$@"; }
scp() { cp "$1" "$MACHINE/../${2%:}/home/"; }
install() {
	local args=()
	while [ $# -gt 0 ]; do
		case $1 in -g|-o) shift ;; *) args+=("$1") ;; esac
		shift
	done
	command install "${args[@]}"
}
systemctl() {
	local pid=$MACHINE/pid
	if [ "$1" = stop ]; then
		[ ! -s "$pid" ] || kill "$(cat "$pid")" || :
		while [ -e "$pid" ]; do sleep 0.05; done
		return
	fi
	: >"$pid"
	(farm node --config "$MACHINE/etc/farm/node.toml" & echo $! >"$pid"; wait; rm "$pid") >"$MACHINE/stdout" 2>>"$MACHINE/../nodes.log" &
	while_node_runs_await test -s "$pid"
	[ "$1" != start ] || await_ready
}
await_ready() { while_node_runs_await grep -q '^ready ' "$MACHINE/stdout"; }
while_node_runs_await() {
	until "$@"; do
		[ -e "$MACHINE/pid" ] && [ $SECONDS -lt 120 ] || return
		sleep 0.05
	done
}
`

func newSite(t *testing.T) *site {
	s := &site{T: t, dir: t.TempDir(), prelude: standIns, steps: stepsByHeading(t, operatePage)}
	maps.Copy(s.steps, stepsByHeading(t, backupPage))
	if _, err := localfarm.Build(s.dir); err != nil {
		t.Fatal(err)
	}
	var claim ports.Claim
	t.Cleanup(claim.Release)
	reserved, err := claim.ReserveAny(9)
	if err != nil {
		t.Fatal(err)
	}
	var pairs []string
	s.prelude += "declare -A ADDRESSES\n"
	for i, address := range reserved {
		shown := fmt.Sprintf("%s:%d", hostOf(1+i/3), 7400+i%3)
		pairs = append(pairs, shown, address)
		s.prelude += fmt.Sprintf("ADDRESSES[%s]=%s\n", shown, address)
	}
	for port := 7400; port <= 7402; port++ {
		pairs = append(pairs, fmt.Sprint("$ME:", port), fmt.Sprintf("${ADDRESSES[$ME:%d]}", port))
	}
	s.addresses = strings.NewReplacer(pairs...)
	t.Cleanup(s.stop)
	for machine := 1; machine <= 3; machine++ {
		s.installPackage(machine)
	}
	return s
}

// stepsByHeading returns the blocks of commands of a page.
func stepsByHeading(t *testing.T, page string) map[string][]string {
	b, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	lines, steps := strings.Split(string(b), "\n"), map[string][]string{}
	for _, x := range blocks(t, page) {
		for _, line := range slices.Backward(lines[:x.line]) {
			if strings.HasPrefix(line, "##") {
				heading := strings.TrimLeft(line, "# ")
				steps[heading] = append(steps[heading], x.text)
				break
			}
		}
	}
	return steps
}

func hostOf(machine int) string { return fmt.Sprint("10.0.0.", machine) }

func (s *site) root(machine int) string { return filepath.Join(s.dir, hostOf(machine)) }

// installPackage creates the folders that a machine has after the first step of the page.
func (s *site) installPackage(machine int) {
	for _, folder := range []string{"home", "etc/farm", "var/lib/farm"} {
		if err := os.MkdirAll(filepath.Join(s.root(machine), folder), 0o700); err != nil {
			s.Fatal(err)
		}
	}
}

// try runs commands on a machine, and returns their standard output.
func (s *site) try(machine int, commands string) (string, error) {
	root := s.root(machine)
	local := strings.NewReplacer("ME=10.0.0.1", "ME="+hostOf(machine), "/etc/farm", root+"/etc/farm", "/var/lib/farm", root+"/var/lib/farm")
	cmd := exec.Command("bash", "-c", s.prelude+s.addresses.Replace(local.Replace(commands))) // also runs after the end of the test's context
	cmd.Dir = filepath.Join(root, "home")
	cmd.Env = append(os.Environ(), "MACHINE="+root, "PATH="+s.dir+":"+os.Getenv("PATH"), "FARM_ADDR=", "FARM_CONFIG_DIR="+filepath.Join(root, "config"))
	var told bytes.Buffer
	cmd.Stderr = &told
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("on %s: %w\n%s\n%s", hostOf(machine), err, commands, &told)
	}
	return strings.TrimSpace(string(out)), err
}

func (s *site) run(machine int, commands string) string {
	s.Helper()
	out, err := s.try(machine, commands)
	if err != nil {
		s.Fatal(err)
	}
	return out
}

// section returns the blocks of commands below a heading. Their number shows that the test knows all of them.
func (s *site) section(heading string, n int) []string {
	s.Helper()
	if got := len(s.steps[heading]); got != n {
		s.Fatalf("%q has %d blocks, and the test expects %d", heading, got, n)
	}
	return s.steps[heading]
}

func (s *site) onEach(commands string) {
	s.Helper()
	for machine := 1; machine <= 3; machine++ {
		s.run(machine, commands)
	}
}

// until waits until commands on the first machine succeed.
func (s *site) until(commands string) {
	s.Helper()
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		_, err := s.try(1, commands)
		if err == nil {
			return
		}
		if time.Now().After(end) {
			s.Fatal(err)
		}
	}
}

// awaitThreeVoters waits until the farm has exactly three members, which vote and run.
func (s *site) awaitThreeVoters() {
	s.Helper()
	s.until(`[ "$(farm node list -o '{{.voter}} {{.reachable}}' | paste -s -d,)" = 'true true,true true,true true' ]`)
}

// lose stops the node of a machine, and erases its disk.
func (s *site) lose(machine int) {
	s.run(machine, "systemctl stop farm")
	if err := os.RemoveAll(s.root(machine)); err != nil {
		s.Fatal(err)
	}
}

func (s *site) stop() {
	for machine := 1; machine <= 3; machine++ {
		if _, err := s.try(machine, "systemctl stop farm"); err != nil {
			s.Log(err)
		}
	}
	if log, _ := os.ReadFile(filepath.Join(s.dir, "nodes.log")); s.Failed() {
		s.Logf("%s", log)
	}
}

// TestOperatePages follows the steps of docs/nodes.md through the life of one farm, and then
// restores that farm as docs/backup.md describes.
func TestOperatePages(t *testing.T) {
	tier.Nightly(t)
	s := newSite(t)
	start := s.section("Start a farm of several machines", 4)
	startNode := start[2]
	s.run(1, start[1])
	s.onEach(startNode)
	s.onEach("await_ready")
	s.run(1, start[3])
	s.awaitThreeVoters()
	wantTotal := func(after, output string) {
		t.Helper()
		if !strings.HasSuffix("\n"+output, "\n42") {
			t.Fatalf("after %s, the commands print %q", after, output)
		}
	}

	s.run(1, "cp farm.secret old.secret\nfarm cron add --ns sales -c total yearly @yearly")
	secret := s.section("Replace the secret", 3)
	s.run(1, secret[0])
	s.onEach(secret[1])
	s.run(1, secret[2])
	wantTotal("a new secret", s.run(1, `farm task wait "$(farm cron run-now yearly)"`))
	if _, err := s.try(1, "FARM_TOKEN_FILE=old.secret farm status"); err == nil {
		t.Error("the old secret still works")
	}

	copySecret := s.section("Replace a machine", 1)[0]
	replace := func(machine int) {
		s.installPackage(machine)
		s.run(1, strings.ReplaceAll(copySecret, hostOf(3), hostOf(machine)))
		s.run(machine, startNode)
	}
	lost := s.run(1, `farm node list -o '{{.api}} {{.id}}' | grep '^10.0.0.3:7401 '`)
	s.lose(3)
	replace(3)
	s.until(fmt.Sprintf(`nodes=$(farm node list -o '{{.api}} {{.id}}'); ! grep -x '%s' <<<"$nodes"`, lost))
	s.awaitThreeVoters()

	s.lose(2)
	s.lose(3)
	replace(2) // waits at the address of a lost node
	s.until(`: </dev/tcp/$(tr : / <<<10.0.0.2:7401)`)
	wantTotal("the recovery", s.run(1, s.section("Recover from a lost majority", 1)[0]))
	replace(3)
	s.awaitThreeVoters()

	s.run(1, "farm backup farm.backup")
	restore := s.section("Restore the whole farm", 5)
	s.run(1, restore[0])
	s.onEach(restore[1])
	s.run(1, restore[2])
	s.run(2, "sudo systemctl start farm")
	s.run(3, "sudo systemctl start farm")
	wantTotal("the restore", s.run(1, restore[3]))
	s.awaitThreeVoters()
	s.run(1, "farm token hand-over --to admin restored-admin-2")
	s.run(1, restore[4])
	wantTotal("the hand-over", s.run(1, `farm task wait "$(farm cron run-now yearly)"`))
}
