package work

import (
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/command/argv"
	"farm/internal/command/here"
	"farm/internal/command/shell"
)

// WarnOfEnvironment tells the user if the PATH of this process finds an interpreter of the command
// in a virtual environment, because the workers search their own PATH. It is no error, since they
// may have such an environment too. isScript means that a shell runs the command.
func WarnOfEnvironment(streams *console.Streams, command []string, isScript bool) {
	line := argv.Quote(command)
	if isScript {
		line = argv.Script(command)
	}
	for _, program := range shell.Programs(line) {
		name := program.Name
		if strings.Contains(name, "/") {
			name = searchedInterpreter(name)
		}
		if path, err := exec.LookPath(name); err == nil && here.VirtualEnvOf(path) != "" {
			streams.Message("warning: your %s belongs to the virtual environment %s, but a worker uses the one in its own PATH; --here uses yours", name, here.VirtualEnvOf(path))
			return
		}
	}
}

// searchedInterpreter returns NAME for a script that begins with "#!/usr/bin/env NAME", and
// otherwise "".
func searchedInterpreter(path string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	file, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer file.Close()
	const lineBytes = 256                                   // Linux reads no more
	start, _ := io.ReadAll(io.LimitReader(file, lineBytes)) // the submission reports a file that cannot be read
	line, _, _ := strings.Cut(string(start), "\n")
	line, isScript := strings.CutPrefix(line, "#!")
	isOption := func(word string) bool { return word[0] == '-' } // as in "env -S"
	words := slices.DeleteFunc(strings.Fields(line), isOption)
	if !isScript || len(words) < 2 || !strings.HasSuffix(words[0], "/env") {
		return ""
	}
	return words[1]
}
