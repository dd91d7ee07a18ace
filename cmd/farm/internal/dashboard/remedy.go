package dashboard

import (
	"strings"

	"farm/internal/work/problem"
)

// remedy is the advice for a problem of the farm, as a page shows it: a text, a command, and a link
// to the page that can replace the command.
type remedy struct {
	Lead    string   // the text before the command
	Command []string // parts in which no line may break, such as "--state failed"
	Address string   // of the page with the same facts as the command's output, or empty
}

// pagesOfCommands has the page for each command that shows something. For a single thing, the value
// also has the name of the page's parameter: "task id" leads to "task?id=…".
var pagesOfCommands = map[string]string{
	"task list": "tasks", "job list": "jobs", "queue list": "queues", "ns list": "namespaces",
	"node list": "nodes", "worker list": "nodes", "cron list": "schedules", "cron show": "schedules",
	"task show": "task id", "job show": "job id", "queue show": "queue name", "ns show": "namespace name",
}

func newRemedy(text string) remedy {
	lead, command := problem.SplitRemedy(text)
	r := remedy{Lead: lead}
	words := strings.Fields(command)
	for i, word := range words {
		isValue := i > 0 && isFlag(words[i-1]) && !isFlag(word)
		if isValue {
			r.Command[len(r.Command)-1] += " " + word
		} else {
			r.Command = append(r.Command, word)
		}
	}
	r.Address = pageOfCommand(r.Command)
	return r
}

func isFlag(word string) bool { return strings.HasPrefix(word, "--") }

// pageOfCommand returns the address for the parts of a command, or "". The filters of a page have
// the names of the flags.
func pageOfCommand(parts []string) string {
	const verbEnd = 3 // farm, a noun and a verb
	if len(parts) < verbEnd {
		return ""
	}
	page, parameter, _ := strings.Cut(pagesOfCommands[parts[1]+" "+parts[2]], " ")
	if page == "" {
		return ""
	}
	for _, part := range parts[verbEnd:] {
		if name, value, _ := strings.Cut(part, " "); isFlag(name) {
			page = address(page, strings.TrimPrefix(name, "--"), strings.Trim(value, "'")) // the quotes are for a shell
		} else if parameter != "" {
			page = address(page, parameter, part)
		}
	}
	return page
}
