package shell

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode"

	"farm/internal/command/argv"
)

// BashLine returns the command line with which bash runs a script as it is, and stops at the first
// failure.
func BashLine(script string) []string { return []string{"bash", "-e", "-o", "pipefail", "-c", script} }

// strictSubstitutions makes $(…) stop at a failure too. Versions before 4.4 lack the option.
const strictSubstitutions = "shopt -s inherit_errexit 2>&- || :; "

// language is the argv.Language of bash and of /bin/sh. Values are further arguments, which the
// script reads through variables, so the shell never parses one. Only a function that may run in
// another bash has its values as quoted text. It is safe for concurrent use.
type language struct {
	isBash bool
	last   atomic.Pointer[compiled] // the inputs of a job usually have the same script
}

// compiled is a script in which the places of the values are known.
type compiled struct {
	texts   []string      // the parts of the script between the values
	guarded []string      // the texts after guardPipes has rewritten the pipes
	places  map[int]place // by the number of the value
	inner   nesting       // the places of the values in inner scripts
}

// While a script is parsed, each value is replaced by mark, its number and mark again. mark is a
// Unicode character for private use.
const mark = "\uE000"

// withMarks returns a script with a mark for each value between the texts.
func withMarks(texts []string) (string, error) {
	var script strings.Builder
	for i, text := range texts {
		if strings.Contains(text, mark) {
			return "", errors.New("farm reserves the character U+E000 in a script: write $'\\uE000' for bash")
		}
		if i > 0 {
			script.WriteString(mark + strconv.Itoa(i-1) + mark)
		}
		script.WriteString(text)
	}
	return script.String(), nil
}

// compile finds the places of the values between the texts. For bash, it also guards the pipes.
func (l *language) compile(texts []string) (*compiled, error) {
	c := &compiled{texts: texts, guarded: texts, inner: make(nesting, len(texts)-1)}
	// A script for /bin/sh without values needs no change.
	if !l.isBash && len(texts) == 1 {
		return c, nil
	}
	script, err := withMarks(texts)
	if err != nil {
		return nil, err
	}
	file, err := parseFor(script, l.isBash)
	if err != nil {
		return nil, fmt.Errorf("the command is not valid for the shell: %w; correct it, or put it into a script", err)
	}
	c.places = locate(script, file, l.isBash)
	c.inner.addScript(file)
	if !l.isBash {
		return c, nil
	}
	c.guarded = nil
	for i, text := range strings.Split(guardPipes(script, file), mark) {
		if i%2 == 0 { // the odd parts are the numbers of the values
			c.guarded = append(c.guarded, text)
		}
	}
	if strings.Contains(script, "$(") {
		c.guarded[0] = strictSubstitutions + c.guarded[0]
	}
	return c, nil
}

// prepare returns the compiled script and the values for it, which are quoted for their inner
// scripts. It returns an error if the shell might run a value as code.
func (l *language) prepare(texts []string, values []argv.Value) (c *compiled, quoted []argv.Value, err error) {
	c = l.last.Load()
	if c == nil || !slices.Equal(c.texts, texts) {
		if c, err = l.compile(texts); err != nil {
			return nil, nil, err
		}
		l.last.Store(c)
	}
	for i, v := range values {
		if err := c.places[i].check(v); err != nil {
			return nil, nil, err
		}
	}
	quoted, err = c.inner.quote(values)
	return c, quoted, err
}

// Args implements argv.Language. For "wc {}" and the value a.txt, it returns
//
//	/bin/sh -c 'farm_1=${1}; set --; wc "${farm_1}"' sh a.txt
func (l *language) Args(texts []string, values []argv.Value) ([]string, error) {
	script, values, err := l.prepare(texts, values)
	if err != nil {
		return nil, err
	}
	var parameters []string     // $1, $2 and so on
	var prelude strings.Builder // copies them to variables
	body := script.join(script.guarded, values, func(value string, p place) string {
		// A portable place is in a function that another bash may run, so the value goes there as
		// quoted text. bash drops or misreads control characters in some places, so a value with
		// one goes into an exported variable instead.
		if p.portable && !strings.ContainsFunc(value, unicode.IsControl) {
			return p.quoting.constant(value)
		}
		parameters = append(parameters, value)
		n := strconv.Itoa(len(parameters))
		if p.portable {
			prelude.WriteString("export ")
		}
		prelude.WriteString("farm_" + n + "=${" + n + "}; ")
		return p.quoting.reference("${farm_" + n + "}")
	})
	if len(parameters) > 0 {
		body = prelude.String() + "set --; " + body
	}
	// The argument after the script is its $0.
	line, name := []string{argv.Shell, "-c", body}, "sh"
	if l.isBash {
		line, name = BashLine(body), "bash"
	}
	if len(parameters) == 0 {
		return line, nil
	}
	return slices.Concat(line, []string{name}, parameters), nil
}

// Preview implements argv.Language.
func (l *language) Preview(texts []string, values []argv.Value) (string, error) {
	c, values, err := l.prepare(texts, values)
	if err != nil {
		return "", err
	}
	return c.join(texts, values, func(value string, p place) string { return p.quoting.literal(value) }), nil
}

// join returns the script in which render has replaced each value.
func (c *compiled) join(texts []string, values []argv.Value, render func(value string, p place) string) string {
	var b strings.Builder
	for i, v := range values {
		b.WriteString(texts[i])
		p, parts := c.places[i], v.Texts
		// The values of a row become several words only in a list, such as the arguments of a
		// command. Between quotes, they form one word whether or not they are joined here.
		if !p.inList && (p.isBash || p.quoting == unquoted) {
			parts = []string{strings.Join(parts, " ")}
		}
		for j, part := range parts {
			if j > 0 {
				b.WriteByte(' ')
			}
			b.WriteString(render(part, p))
		}
	}
	return b.String() + texts[len(values)]
}

// quoting is the way in which a shell reads the text around a value.
type quoting uint8

const (
	unquoted       quoting = iota
	inSingle               // '…'
	inDollarSingle         // $'…'
	inDouble               // "…"
	inDocument             // a here-document
	inArithmetic           // as in $((…))
)

// reference returns the text that inserts a variable, and neither splits it nor takes it as a
// pattern.
func (q quoting) reference(variable string) string {
	if q == inDouble || q == inDocument || q == inArithmetic {
		return variable
	}
	return q.outsideQuotes(`"` + variable + `"`)
}

// literal returns the text that bash reads as the value.
func (q quoting) literal(value string) string {
	inner := strings.ReplaceAll(value, "'", `'\''`)
	switch q {
	case inSingle:
		return inner
	case inDocument:
		return strings.NewReplacer(`\`, `\\`, "$", `\$`, "`", "\\`").Replace(value)
	case inArithmetic:
		return value
	default:
		return q.outsideQuotes("'" + inner + "'")
	}
}

// emptyExpansion is an expansion that gives an empty text. Before a value, it ends the name of a
// variable.
const emptyExpansion = "${0:+}"

// constant is like literal, but the value never joins the text around it to a name, or to the end
// of a here-document.
func (q quoting) constant(value string) string {
	switch q {
	case inDocument:
		return "$(printf %s " + unquoted.literal(value) + ")"
	case inArithmetic:
		return emptyExpansion + value
	default:
		return q.outsideQuotes(unquoted.literal(value))
	}
}

// outsideQuotes wraps a word so that it stands outside the present quotes: it closes them before
// the word, and opens them again after it.
func (q quoting) outsideQuotes(word string) string {
	switch q {
	case inSingle:
		return "'" + word + "'"
	case inDollarSingle:
		return "'" + word + "$'"
	case inDouble:
		return `"` + word + `"`
	default:
		return word
	}
}
