package jupyter

import (
	"context"
	"strings"
	"time"
	"unicode/utf8"

	"farm/cmd/farm/internal/assist"
)

// assistTimeout limits the time for reading a namespace for a completion or inspection.
const assistTimeout = time.Second

// codeRequest is a question about code that the user is typing.
type codeRequest struct {
	Code   string `json:"code"`
	Cursor int    `json:"cursor_pos"` // counts characters
}

// offset returns the position of the cursor in bytes.
func (c codeRequest) offset() int {
	n := 0
	for offset := range c.Code {
		n++
		if n > c.Cursor {
			return offset
		}
	}
	return len(c.Code)
}

// magicAtCursor returns the position and the name of the magic if the cursor is in that name.
func (c codeRequest) magicAtCursor() (start int, name string, ok bool) {
	cursor := c.offset()
	lineStart := strings.LastIndexByte(c.Code[:cursor], '\n') + 1
	head := strings.TrimLeft(c.Code[lineStart:cursor], " \t")
	if !strings.HasPrefix(head, "%") || strings.ContainsAny(head, " \t") {
		return 0, "", false
	}
	start = cursor - len(head)
	return start, strings.Fields(c.Code[start:])[0], true
}

// goCode returns the cell as Go code with the same positions. Magics become spaces, except for the
// argument at the cursor, which can be the name of a variable.
func (c codeRequest) goCode() string {
	code := []byte(c.Code)
	cursor := c.offset()
	lineStart := 0
	for line := range strings.Lines(c.Code) {
		lineEnd := lineStart + len(strings.TrimSuffix(line, "\n"))
		if strings.HasPrefix(strings.TrimSpace(line), "%") {
			blank := code[lineStart:lineEnd]
			if lineStart <= cursor && cursor <= lineEnd {
				blank = blank[:strings.LastIndexAny(c.Code[lineStart:cursor], " \t")+1]
			}
			for i := range blank {
				blank[i] = ' '
			}
		}
		lineStart += len(line)
	}
	return string(code)
}

// assistant returns the assistant for the namespace in which the code would run, or nil if there is
// no farm or the code is too long. For %%px, that namespace is the first target.
func (k *kernel) assistant(ctx context.Context, code string) *assist.Assistant {
	conn, err := k.link.Get()
	if err != nil || len(code) > assist.MaxSource {
		return nil
	}
	name := k.notebook.currentNamespace
	if steps, _ := parseCell(code); len(steps) > 0 && steps[len(steps)-1].magic.name == "%%px" {
		ctx, cancel := context.WithTimeout(ctx, assistTimeout)
		defer cancel()
		if targets, _, err := k.notebook.findTargets(ctx, conn, steps[len(steps)-1].args); err == nil {
			name = targets[0]
		}
	}
	return assist.New(conn, name)
}

// complete returns the reply with the names of magics or of Go that can follow at the cursor.
func (k *kernel) complete(ctx context.Context, request codeRequest) object {
	cursor := request.offset()
	completion := assist.Completion{Start: cursor, End: cursor}
	if start, _, ok := request.magicAtCursor(); ok {
		completion.Start = start
		for _, m := range magics() {
			if strings.HasPrefix(m.name, request.Code[start:cursor]) {
				completion.Matches = append(completion.Matches, assist.Match{Text: m.name, Kind: "magic", Type: m.usage})
			}
		}
	} else if assistant := k.assistant(ctx, request.Code); assistant != nil {
		ctx, cancel := context.WithTimeout(ctx, assistTimeout)
		defer cancel()
		completion = assistant.Complete(ctx, request.goCode(), cursor)
	}
	start, end := utf8.RuneCountInString(request.Code[:completion.Start]), utf8.RuneCountInString(request.Code[:completion.End])
	matches, details := []string{}, []object{}
	for _, m := range completion.Matches {
		matches = append(matches, m.Text)
		details = append(details, object{"text": m.Text, "start": start, "end": end, "type": m.Kind, "signature": m.Type})
	}
	return object{"status": "ok", "matches": matches, "cursor_start": start, "cursor_end": end, "metadata": object{"_jupyter_types_experimental": details}}
}

// inspect returns the reply with the help for the magic or the Go name at the cursor.
func (k *kernel) inspect(ctx context.Context, request codeRequest) object {
	data := object{}
	if _, name, ok := request.magicAtCursor(); ok {
		if m, ok := findMagic(name); ok {
			data["text/plain"] = m.help()
		}
	} else if assistant := k.assistant(ctx, request.Code); assistant != nil {
		ctx, cancel := context.WithTimeout(ctx, assistTimeout)
		defer cancel()
		if inspection, ok := assistant.Inspect(ctx, request.goCode(), request.offset()); ok {
			data["text/plain"] = shorten(inspection.String())
		}
	}
	return object{"status": "ok", "found": len(data) > 0, "data": data, "metadata": object{}}
}

// isComplete tells a console whether Enter runs the code or begins a new line.
func isComplete(request codeRequest) object {
	pieces, err := splitCell(request.Code)
	if err != nil || len(pieces) == 0 {
		return object{"status": assist.Complete}
	}
	last := pieces[len(pieces)-1]
	status, indent := assist.IsComplete(last.code)
	if strings.HasPrefix(last.magicLine, "%%") && status == assist.Complete && !strings.HasSuffix(request.Code, "\n") {
		status = assist.Incomplete // an empty line ends the code of a cell magic
	}
	if status == assist.Incomplete {
		return object{"status": status, "indent": indent}
	}
	return object{"status": status}
}
