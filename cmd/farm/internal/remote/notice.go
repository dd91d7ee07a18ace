package remote

import (
	"log/slog"
	"regexp"
	"strings"
	"sync"
)

// Notice is something that the user should know.
type Notice struct {
	Host  string // empty if it concerns all
	Level slog.Level
	Text  string
}

// String returns the text, after the host if there is one.
func (n Notice) String() string {
	if n.Host == "" {
		return n.Text
	}
	return n.Host + ": " + n.Text
}

// logEntry matches a line of a worker's log. The groups are the level, the message, and the details
// after the worker's name.
var logEntry = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^time=\S+ level=(\w+) msg="(.*?)"(?: worker=\S+)?( .*)?$`)
})

// noticeOf converts a line from the standard error of a worker: an entry of its log, or a message.
func noticeOf(host, line string) Notice {
	var level slog.Level
	groups := logEntry().FindStringSubmatch(line)
	if groups == nil || level.UnmarshalText([]byte(groups[1])) != nil {
		return Notice{Host: host, Level: slog.LevelWarn, Text: strings.TrimPrefix(line, "farm: ")}
	}
	text, details := groups[2], groups[3]
	if details != "" {
		text += ":" + details
	}
	return Notice{Host: host, Level: level, Text: text}
}
