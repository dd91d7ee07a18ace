package dashboard

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"time"

	"farm/internal/work/warning/caution"
)

//go:embed templates static
var files embed.FS

// templates has the parsed template of each page that was requested. Parsing waits until then,
// because the processes that run cells are the same program, and must start quickly.
var templates sync.Map

func templateOf(page string) (*template.Template, error) {
	known, _ := templates.Load(page)
	if t, ok := known.(*template.Template); ok {
		return t, nil
	}
	funcs := template.FuncMap{
		"address": address, "ago": ago, "button": newButton, "bytes": byteSize, "caution": cautionText,
		"count": count, "cpus": cpuCount, "duration": duration, "failure": failureLine, "join": strings.Join,
		"labels": labelTexts, "last": last, "line": firstLine, "options": optionLines, "plural": plural,
		"process": processID, "processorTime": processorTime, "remedy": newRemedy, "sections": sections,
		"sentence": sentence, "settings": settingLines, "since": time.Since, "stamp": stamp,
		"usage": usageText, "version": staticVersion,
	}
	t, err := template.New(page).Funcs(funcs).ParseFS(files, "templates/layout.html", "templates/parts.html", "templates/jobworkers.html", "templates/"+page+".html")
	if err == nil {
		templates.Store(page, t)
	}
	return t, err
}

// render returns a part of a screen as HTML: "document" is the whole page, and "main" is the
// content that a live update replaces.
func render(s *screen, part string) ([]byte, error) {
	t, err := templateOf(s.template)
	if err != nil {
		return nil, err
	}
	var html bytes.Buffer
	err = t.ExecuteTemplate(&html, part, s)
	return html.Bytes(), err
}

func writeScreen(w http.ResponseWriter, status int, s *screen) {
	html, err := render(s, "document")
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write(html) // an error means that the browser has left
}

// staticVersion returns a hash of the static files. Their addresses contain it, so that browsers
// can keep them.
var staticVersion = sync.OnceValues(func() (string, error) {
	names, err := fs.Glob(files, "static/*")
	sum := sha256.New()
	for _, name := range names {
		content, err := files.ReadFile(name)
		if err != nil {
			return "", err
		}
		sum.Write(content)
	}
	return fmt.Sprintf("%.6x", sum.Sum(nil)), err
})

func serveStatic(w http.ResponseWriter, r *http.Request, name string) {
	content, err := files.ReadFile(name)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Cache-Control", "max-age=86400")
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}

// button is the argument of the template "button".
type button struct {
	Label, Action string
	Question      string // if set, the user must confirm the action
}

func newButton(label, action string, question ...string) button {
	return button{Label: label, Action: action, Question: strings.Join(question, "")}
}

// ID returns the ID of the element with the question.
func (b button) ID() string { return fmt.Sprintf("ask-%.6x", sha256.Sum256([]byte(b.Label+b.Action))) }

// cautionText explains a caution. refusal and keySince are the fields of a task, or empty.
func cautionText(code, refusal, keySince string) string {
	return caution.Text(code, caution.Details{Refusal: refusal, KeySince: keySince})
}
