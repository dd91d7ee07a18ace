package scheduler_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/scheduler/record"
)

// Each rule of a closed level, if it begins one level too early, must fail TestRecordedLogs.
func TestRecordedLogsNoticeEachRule(t *testing.T) {
	tier.Nightly(t)
	early := buildWithEarlyRules(t)
	if out, err := early.replay("", "-logs", *logFiles); err != nil {
		t.Fatalf("the logs fail although no rule is changed: %v\n%s", err, out)
	}
	for rule, level := range early.levels {
		if level > record.FloorLevel {
			continue
		}
		t.Run(rule, func(t *testing.T) {
			t.Parallel()
			if early.firstNoticing(t, rule, *logFiles) == "" {
				t.Errorf("no log notices that the rule begins at level %d: record a test that reaches it, or delete the rule if Step never asks for it", level-1)
			}
		})
	}
}

// earlyRules is a build of TestRecordedLogs in which any one rule can begin a level too early.
type earlyRules struct {
	binary string
	levels map[string]uint64 // by rule
}

var (
	ruleInLevelFile = regexp.MustCompile(`(?m)^\t(\w+) += (\d+)\b.*$`)
	failedLogName   = regexp.MustCompile(`log "(.+)" at the levels`)
)

// rulesFile lists the rules of all feature levels.
const rulesFile = "since/since.go"

// earlyRuleFunction becomes part of package since.
const earlyRuleFunction = `
func levelOfRule(rule string, level uint64) uint64 {
	if rule == os.Getenv("FARM_EARLY_RULE") {
		return level - 1
	}
	return level
}
`

// buildWithEarlyRules turns the rules of package since into variables, so that one build serves for
// all.
func buildWithEarlyRules(t *testing.T) earlyRules {
	t.Helper()
	early := earlyRules{levels: map[string]uint64{}}
	var variables strings.Builder
	source := ruleInLevelFile.ReplaceAllStringFunc(readSource(t, rulesFile), func(line string) string {
		match := ruleInLevelFile.FindStringSubmatch(line)
		rule := match[1]
		early.levels[rule], _ = strconv.ParseUint(match[2], 10, 64) // the pattern has only digits
		fmt.Fprintf(&variables, "var %s = levelOfRule(%[1]q, %s)\n", rule, match[2])
		return ""
	})
	source = strings.Replace(source, "\npackage since\n", "\npackage since\nimport \"os\"\n", 1)
	changes := map[string]string{rulesFile: source + variables.String() + earlyRuleFunction}
	tests, _ := filepath.Glob("*_test.go") // the pattern is valid
	for _, file := range tests {
		if file != "replay_test.go" { // the others need the rules as constants
			changes[file] = ""
		}
	}
	early.binary = buildChangedTests(t, ".", changes)
	return early
}

func (e earlyRules) replay(rule string, flags ...string) ([]byte, error) {
	cmd := exec.Command(e.binary, flags...)
	cmd.Env = append(os.Environ(), "FARM_EARLY_RULE="+rule)
	return cmd.CombinedOutput()
}

// firstNoticing returns the name of the first log that fails if the rule begins too early, or "".
func (e earlyRules) firstNoticing(t *testing.T, rule, files string) string {
	t.Helper()
	out, err := e.replay(rule, "-logs", files, "-logs.level", fmt.Sprint(e.levels[rule]-1))
	if err == nil {
		return ""
	}
	match := failedLogName.FindSubmatch(out)
	if match == nil {
		t.Fatalf("replay with the rule %s: %v\n%s", rule, err, out)
	}
	return string(match[1])
}

// buildChangedTests compiles the tests in a folder with other contents of some files of this
// package, and returns the path of the binary. An empty content leaves the file out.
func buildChangedTests(t *testing.T, folder string, contents map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	write := func(name string, content []byte) string {
		path := filepath.Join(dir, filepath.Base(name))
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	replaced := map[string]string{}
	for name, content := range contents {
		replaced[name] = ""
		if content != "" {
			replaced[name] = write(name, []byte(content))
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replaced})
	if err != nil {
		t.Fatal(err)
	}
	binary := filepath.Join(dir, "scheduler.test")
	build := exec.Command("go", "test", "-c", "-vet=off", "-overlay", write("overlay.json", overlay), "-o", binary, folder)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the changed tests: %v\n%s", err, out)
	}
	return binary
}

func readSource(t *testing.T, file string) string {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
