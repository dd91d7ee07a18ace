package payload

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/command/argv"
	"farm/tasks/internal/conn"
)

// Environment returns the variables of a command as sorted texts NAME=VALUE.
func Environment(env map[string]string) ([]string, error) {
	var list []string
	for name, value := range env {
		if strings.Contains(name, "=") {
			return nil, fmt.Errorf("%w: the name of the variable %.64q contains =", conn.ErrInvalid, name)
		}
		list = append(list, name+"="+value)
	}
	slices.Sort(list)
	if err := argv.CheckEnv(list); err != nil {
		return nil, conn.Invalid(err)
	}
	return list, nil
}

// Variables is the reverse of Environment.
func Variables(list []string) map[string]string {
	if len(list) == 0 {
		return nil
	}
	env := map[string]string{}
	for _, text := range list {
		name, value, _ := strings.Cut(text, "=")
		env[name] = value
	}
	return env
}
