package scheduler

import (
	"fmt"
	"strings"

	"farm/scheduler/record"
)

// The transcripts have these further commands and words for objects:
//
//	secure                              secure the farm
//	token NAME [run]                    create a token with the role call, or run; any command can have the word token=NAME
//	deploy PATTERN[=TYPE],... code=PART methods=METHOD,METHOD [widens=PATTERN] [slots=N] [force]
//	undeploy PATTERN [force]
//	call ID ns=N method=METHOD [delay=SECONDS] [detached]
//	complete ID [remind] [timer=NAME] [untimer=NAME] [ask=NS] [tell=NS] [removes]
//	       A timer has the ID ID/t, or ID/n with a name. A request has ID/q, and its reply ID/qr.
//	       A plain message has ID/m.
//	retry ID selected
//	versions                            show the versions of all deployments
//	explain ID ...                      show the version of calls, who has heard of their end, and remarks on timers

// objectCommand returns one of these commands, or nil.
func (p *player) objectCommand(name string) record.Command {
	f := p.f
	switch f.words[0] {
	case "secure":
		return secureAtOnce
	case "token":
		c := &record.CreateToken{Grant: record.Grant{Name: name, Key: testKey(name), Role: record.RoleCall, Namespaces: allNames, Queues: allNames, Handlers: allNames}}
		if f.has("run") {
			c.Role = record.RoleRun
		}
		return c
	case "deploy":
		return p.deploy(strings.Split(name, ","))
	case "undeploy":
		return &record.RemoveDeployment{Pattern: name, Force: f.has("force")}
	case "call":
		c := methodCall(name, f.text("ns", ""), f.text("method", ""), "")
		c.Delay = f.number("delay", 0) * record.Second
		if f.has("detached") {
			p.s.SetDetached(c)
		}
		return c
	}
	return nil
}

func (p *player) withToken(c record.Command) record.Command {
	if name := p.f.text("token", ""); name != "" {
		return record.WithToken(record.TokenID(name, testKey(name)), c)
	}
	return c
}

func (p *player) deploy(patterns []string) record.Command {
	var parts []record.Deploy
	for _, word := range patterns {
		pattern, receiver, _ := strings.Cut(word, "=")
		c := deployCommand(pattern, p.f.text("code", ""), 0)
		c.Deployment.Type, c.Deployment.Slots, c.Force = receiver, uint32(p.f.number("slots", 0)), p.f.has("force")
		for _, method := range p.f.list("methods") {
			if strings.HasPrefix(method, receiver) {
				c.Deployment.Methods = append(c.Deployment.Methods, method)
			}
		}
		if narrow := p.f.text("widens", ""); record.Matches(pattern, narrow) {
			c.Widens, pattern = narrow, narrow
		}
		if present := p.s.DeploymentOf(pattern); present != nil {
			c.Base = present.Version
		}
		parts = append(parts, *c)
	}
	parts[0].Others = parts[1:]
	return &parts[0]
}

// addMessages adds the timers, the messages and the removal of a method to its report.
func (p *player) addMessages(c *record.Complete) {
	t := p.s.Task(c.Task)
	c.Removes = p.f.has("removes")
	if p.f.has("remind") {
		c.Submits = append(c.Submits, timer(t.ID+"/t", t.Namespace))
	}
	if name := p.f.text("timer", ""); name != "" {
		setTimer(c, t.ID+"/n", t.Namespace, name)
	}
	if name := p.f.text("untimer", ""); name != "" {
		c.Timers = append(c.Timers, record.TimerChange{Name: name})
	}
	if receiver := p.f.text("ask", ""); receiver != "" {
		ask(c, t.ID+"/q", t.Namespace, receiver)
	}
	if receiver := p.f.text("tell", ""); receiver != "" {
		c.Submits = append(c.Submits, methodCall(t.ID+"/m", receiver, "A.Pay", ""))
	}
}

func (p *player) versions() (out []string) {
	for _, present := range p.s.Deployments() {
		for _, d := range p.s.Versions(present.Pattern) {
			code := p.s.Part(d.Attached.Program[0].Content.Chunks[0])
			out = append(out, fmt.Sprintf("%s version %d: %s with %v, %d slots", d.Pattern, d.Version, code, d.Methods, d.Slots))
		}
	}
	return out
}

func (p *player) explain() (out []string) {
	for _, id := range p.f.words[1:] {
		t := p.s.Task(id)
		text := fmt.Sprintf("%s %s", id, t.State)
		if v := t.RanVersion(); v > 0 {
			text += fmt.Sprint(" in version ", v)
		}
		if t.State == record.Failed {
			heard, final := t.Heard()
			text += fmt.Sprintf(", parked %t, heard %t, final %t", t.Parked(), heard, final)
		}
		if remark := t.TimerRemark(); remark != "" {
			text += ": " + remark
		}
		out = append(out, text)
	}
	return out
}
