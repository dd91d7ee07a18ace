package cases

import ns "farm/internal/namespace"

// vmAnswers has the answers of the virtual machine, by case and number of the cell, where they
// differ from Case.Want, which has the answers of yaegi.
var vmAnswers = map[string]map[int]string{
	"errors that are structs":                  {2: "", 3: "true"},
	"formatting user types":                    {3: "{A:1 b:2}"},
	"defer of a closure in a loop":             {2: ""},
	"json of user types":                       {1: "{\"a\":1,\"X\":3}"},
	"package variables in order of dependence": {0: "ERR:undefined: b", 1: "ERR:undefined"}, // cells run from top to bottom
	"reflect.DeepEqual":                        {6: "true", 7: "false"},
	"errors through methods of the cell":       {7: "7", 11: "true"},
	"type in func":                             {2: ""},
}

// Wants returns the expected answer of cell i on an engine.
func (c Case) Wants(engine string, i int) string {
	if engine == ns.EngineVM {
		if answer, ok := vmAnswers[c.Name][i]; ok {
			return answer
		}
		// For a case from a text file, Want has the refusals of yaegi. The vm answers like Go.
		if answers := goAnswers[c.Name]; answers != nil {
			return answers[i]
		}
	}
	return c.Want[i]
}

// Wrong returns the reason why an engine is known to give a wrong answer for cell i of a case, or
// "".
func Wrong(engine, name string, i int) string {
	if engine == ns.EngineYaegi {
		return knownWrong[name][i]
	}
	return ""
}
