package shell

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	expansion "mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"farm/internal/command/argv"
)

// An inner script is an argument of a command, as in timeout 5 sh -c 'wc {}'. Its shell has
// parameters of its own, and a program such as sudo or docker can drop any variable on the way. So
// the values go into the script itself, with the quotes that their places need. A value that needs
// none stays as it is, and the command line is then the one that xargs would make.

// innerScript is the script of a shell among the arguments of a command.
type innerScript struct {
	shell, script int  // indexes of the arguments
	readsProfile  bool // the shell first runs the user's startup files
}

func isShell(program string) bool { return slices.Contains(shells, path.Base(program)) }

// innerScripts finds the scripts in a command. Any program can start its later arguments.
func innerScripts(args []string) (found []innerScript) {
	for i, arg := range args {
		if !isShell(arg) {
			continue
		}
		if letters, next := shellOptions(args, i+1); strings.Contains(letters, "c") && next < len(args) {
			found = append(found, innerScript{shell: i, script: next, readsProfile: strings.ContainsAny(letters, "il")})
		}
	}
	return slices.CompactFunc(found, func(a, b innerScript) bool { return a.script == b.script })
}

// shellOptions returns the letters of the options that begin at args[i], and the index after them.
func shellOptions(args []string, i int) (letters string, next int) {
	for ; i < len(args); i++ {
		switch arg := args[i]; {
		case arg == "-", arg == "--":
			return letters, i + 1
		case arg == "--login":
			letters += "l"
		case arg == "--rcfile", arg == "--init-file":
			i++ // skip the value
		case strings.HasPrefix(arg, "--"): // other long options take no value
		case isOption(arg), strings.HasPrefix(arg, "+"):
			letters += arg
			i += strings.Count(arg, "o") + strings.Count(arg, "O") // skip the values, as in -o pipefail
		default:
			return letters, i
		}
	}
	return letters, i
}

// arguments returns the texts that a command gets for its words.
func arguments(words []*syntax.Word) []string {
	args := make([]string, len(words))
	for i, w := range words {
		args[i] = withoutQuotes(w.Parts, false)
	}
	return args
}

// withoutQuotes returns the text of the parts of a word. A part that only a run can tell becomes
// "_".
func withoutQuotes(parts []syntax.WordPart, inDoubleQuotes bool) string {
	var text strings.Builder
	for _, part := range parts {
		partText := "_"
		switch p := part.(type) {
		case *syntax.Lit:
			partText = unescape(p.Value, inDoubleQuotes)
		case *syntax.SglQuoted:
			partText = p.Value
			if p.Dollar {
				partText, _, _ = expansion.Format(&expansion.Config{}, p.Value, nil) // only arguments cause errors
			}
		case *syntax.DblQuoted:
			partText = withoutQuotes(p.Parts, true)
		case *syntax.ParamExp:
			if p.Param != nil && (p.Param.Value == "SHELL" || p.Param.Value == "BASH") { // so that $SHELL -c counts as a shell
				partText = "bash"
			}
		}
		text.WriteString(partText)
	}
	return text.String()
}

// unescape removes the backslashes that the shell removes.
func unescape(text string, inDoubleQuotes bool) string {
	var b strings.Builder
	for i := 0; i < len(text); i++ {
		escapes := text[i] == '\\' && i+1 < len(text)
		if escapes && (!inDoubleQuotes || strings.IndexByte("$`\"\\", text[i+1]) >= 0) {
			i++
		}
		b.WriteByte(text[i])
	}
	return b.String()
}

// nesting has an element for each value of a line: its place in each of the nested inner scripts
// around it, from the outermost to the innermost.
type nesting [][]place

// addCommand finds the inner scripts of a command whose arguments have marks for the values (see
// withMarks), and adds the places of these values. A placeholder that is a whole script, as in
// "sh -c {}", gets no place: its value is meant as code.
func (n nesting) addCommand(args []string) {
	for _, inner := range innerScripts(args) {
		script := args[inner.script]
		// A lone value splits into "", its number and "".
		pieces := strings.Split(strings.TrimSpace(script), mark)
		isWhole := len(pieces) == 3 && pieces[0]+pieces[2] == ""
		hasValues := len(pieces) > 1
		if !hasValues || isWhole {
			continue
		}
		isBash := path.Base(args[inner.shell]) == "bash"
		file, err := parseFor(script, isBash)
		for i, p := range locate(script, file, isBash) {
			if err != nil {
				p.refusal = fmt.Sprintf("in a script that farm cannot read (%v)", err) + useArgument
			}
			if i < len(n) {
				n[i] = append(n[i], p)
			}
		}
		n.addScript(file)
	}
}

// addScript calls addCommand for each command of a script.
func (n nesting) addScript(file *syntax.File) {
	for node := range syntax.Preorder(file) {
		if call, ok := node.(*syntax.CallExpr); ok {
			n.addCommand(arguments(call.Args))
		}
	}
}

// quote returns the values as the outermost of their inner scripts must contain them.
func (n nesting) quote(values []argv.Value) (quoted []argv.Value, err error) {
	quoted = slices.Clone(values)
	for i, places := range n {
		for _, p := range slices.Backward(places) {
			if quoted[i].Texts, err = p.quote(quoted[i]); err != nil {
				return nil, err
			}
		}
	}
	return quoted, nil
}

// quote returns the texts of a value with the quotes that its place in an inner script needs.
func (p place) quote(value argv.Value) ([]string, error) {
	joined := strings.Join(value.Texts, " ")
	p.mayMerge = p.mayMerge || p.mayEndDocument(joined)
	// A value without special characters is safe even in a place where quotes would not help.
	isInert := !p.mayMerge && !slices.ContainsFunc(value.Texts, needsQuotes)
	switch err := p.check(value); {
	case isInert && (p.refusal != "" || p.inCommand):
		return value.Texts, nil
	case err != nil:
		return nil, err
	case len(joined) > argv.MaxArg: // the quotes for each nested script can quadruple the length
		return nil, fmt.Errorf("the value of %s is %w: the limit is %d bytes; pass large data in a file", value.Placeholder, argv.ErrLimit, argv.MaxArg)
	case p.documentEnd != "" && strings.Contains(joined, "\n"):
		return nil, p.refuse(value, "in a here-document, because the value has several lines"+useVariable)
	case strings.ContainsAny(joined, "\x01\x7f"): // bash marks quoted text with these bytes, and doubles them in some places
		return nil, p.refuse(value, "in an inner script, because the value has the byte 1 or 127"+useArgument)
	case !p.inList:
		return []string{p.escape(joined)}, nil
	}
	texts := make([]string, len(value.Texts))
	for i, text := range value.Texts {
		texts[i] = p.escape(text)
	}
	return texts, nil
}

// mayEndDocument reports whether a value could be a part of the line that ends its here-document.
func (p place) mayEndDocument(value string) bool {
	line := strings.TrimLeft(p.lineStart+value+p.lineEnd, "\t")
	return p.documentEnd != "" && (strings.Contains(p.documentEnd, line) || strings.HasPrefix(value, "\t"))
}

// needsQuotes reports whether a value is empty, or has a character that means something to a shell.
func needsQuotes(value string) bool {
	return value == "" || value[0] == '=' || strings.ContainsFunc(value, func(r rune) bool {
		return r < utf8.RuneSelf && !isInName(r) && !strings.ContainsRune("-+=/.,:@%", r)
	})
}

var doubleQuoted = strings.NewReplacer(`\`, `\\`, "$", `\$`, "`", "\\`", `"`, `\"`)

// escape returns the shortest usual way to write a value in its place.
func (p place) escape(value string) string {
	// As the first word of a command, a bare value could be an assignment or a keyword.
	looksLikeSyntax := p.isProgram && (strings.Contains(value, "=") || syntax.IsKeyword(value))
	switch {
	case p.quoting == unquoted && p.canBeBare && !p.mayMerge && !looksLikeSyntax && !needsQuotes(value):
		return value
	case p.quoting == inDouble && !p.mayMerge:
		return doubleQuoted.Replace(value)
	case p.mayMerge && (p.quoting == inDocument || p.quoting == inArithmetic):
		return emptyExpansion + p.quoting.literal(value)
	case p.mayMerge:
		return p.quoting.constant(value)
	}
	return p.quoting.literal(value)
}

// plainLine quotes the values of a command line that no shell reads. It is safe for concurrent use.
type plainLine struct {
	last atomic.Pointer[compiled] // the inputs of a job usually have the same line
}

// quote is an argv.Quoter.
func (l *plainLine) quote(texts []string, values []argv.Value) ([]argv.Value, error) {
	cached := l.last.Load()
	if cached == nil || !slices.Equal(cached.texts, texts) {
		line, err := withMarks(texts)
		if err != nil {
			return nil, err
		}
		cached = &compiled{texts: texts, inner: make(nesting, len(values))}
		cached.inner.addCommand(strings.Split(line, argv.Separator))
		l.last.Store(cached)
	}
	return cached.inner.quote(values)
}
