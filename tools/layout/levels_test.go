package layout

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// levelsIn returns the constants of a file that are plain numbers.
func levelsIn(t *testing.T, file string) map[string]int {
	t.Helper()
	source, err := os.ReadFile(filepath.Join(moduleRoot(t), file))
	if err != nil {
		t.Fatal(err)
	}
	levels := map[string]int{}
	for _, match := range regexp.MustCompile(`(?m)^\t(\w+) += (\d+)$`).FindAllStringSubmatch(string(source), -1) {
		levels[match[1]], _ = strconv.Atoi(match[2]) // the pattern has only digits
	}
	return levels
}

func TestClientsKnowTheLevelsOfTheScheduler(t *testing.T) {
	rules, known := levelsIn(t, "scheduler/record/state.go"), levelsIn(t, "internal/api/levels.go")
	for _, name := range []string{"FloorLevel", "NewestLevel"} {
		if want := rules[name]; want == 0 || known[name] != want {
			t.Errorf("api.%s is %d, but record.%[1]s is %[3]d", name, known[name], want)
		}
	}
}

// Every farm that serves has the rules up to the floor. Only the replay of a log meets lower
// levels.
func TestOnlyTheReplayAsksForClosedRules(t *testing.T) {
	rules := levelsIn(t, "scheduler/since/since.go")
	floor := levelsIn(t, "scheduler/record/state.go")["FloorLevel"]
	nameOfRule := regexp.MustCompile(`\bsince\.(\w+)`)
	for pkg, uses := range load(t) {
		if uses.code[module+"/scheduler/since"] == "" || pkg == "fsm" || strings.HasPrefix(pkg, "scheduler") {
			continue
		}
		files, _ := filepath.Glob(filepath.Join(moduleRoot(t), pkg, "*.go")) // the pattern is valid
		for _, file := range files {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range nameOfRule.FindAllStringSubmatch(string(source), -1) {
				if level, isRule := rules[match[1]]; isRule && level <= floor {
					t.Errorf("%s asks for %s, which each farm has from level %d on", file, match[0], level)
				}
			}
		}
	}
}
