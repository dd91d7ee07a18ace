package scheduler_test

import (
	"fmt"

	. "farm/scheduler"
	. "farm/scheduler/record"
)

var accessSubject = subject{
	name: "tokens",
	features: []string{"secured farm", "limited user", "expiring token", "submit", "map", "step", "loop", "retry", "schedule",
		"change a schedule", "private task", "handler", "subtasks"},
	frequent: []string{"handler's token"},
	actions: []action{
		{"replace a token", 1, func(h *history) bool { return h.createToken(oneOf(h, "bearer", bearers...)) }},
		{"revoke a token", 1, func(h *history) bool { return h.administer(&RemoveToken{ID: h.tokens[oneOf(h, "bearer", bearers...)]}) }},
		{"hand over a token", 2, (*history).handOver},
		{"renew a token", 1, func(h *history) bool { return h.administer(&RenewToken{ID: h.tokens["machine"]}) }},
		{"change the members", 1, (*history).changeMembers},
	},
}

var (
	everything = []string{"*"}
	bearers    = []string{"ann", "bob", "carl", "caller", "handlers", "machine"}
	grants     = map[string]Grant{
		"ann":      {Role: RoleRun, Namespaces: everything, Queues: everything, Handlers: everything, Allow: []string{"command", "program"}},
		"bob":      {Role: RoleRun, Namespaces: everything, Queues: everything, Handlers: everything, Allow: []string{"program"}},
		"carl":     {Role: RoleRun, Namespaces: []string{"*0", "*1"}, Queues: everything, Allow: []string{"program"}},
		"caller":   {Role: RoleCall, Namespaces: []string{"o*"}, Queues: everything, Handlers: []string{"A.One"}},
		"handlers": {Role: RoleWork, Namespaces: []string{"n*"}, Queues: everything, Handlers: everything},
		"machine":  {Role: RoleWorker, Namespaces: []string{"n0", "o*"}, Queues: everything},
	}
)

func (h *history) secure() {
	h.do(SecureAtOnce)
	h.tokens["admin"] = TokenID(FirstToken, KeyOf(FirstToken))
	for _, name := range bearers {
		h.using(h.dice.with(name), func() { h.createToken(name) })
	}
}

func (h *history) administer(c Command) bool { return h.send(h.tokens["admin"], c) }

// user returns the name of somebody who submits work.
func (h *history) user() string {
	if h.uses("limited user", 3) {
		return "carl"
	}
	return oneOf(h, "user", "ann", "ann", "bob", "admin")
}

// chooseActor returns the token for an action, or "" in an open farm. Somebody whose token has
// ended usually asks the administrator.
func (h *history) chooseActor() string {
	token := h.tokens[h.user()]
	if _, r := h.s.ValidToken(token); r.Code != OK && h.roll("insists", 4) > 0 {
		return h.tokens["admin"]
	}
	return token
}

func (h *history) createToken(name string) bool {
	c := &CreateToken{Grant: grants[name]}
	c.Name, c.Key = name, KeyOf(fmt.Sprint(name, h.dice))
	if h.uses("expiring token", 3) {
		c.Lifetime = oneOf(h, "lifetime", 100*second, 2*day)
	}
	if !h.administer(c) {
		return false
	}
	h.tokens[name] = TokenID(name, c.Key)
	return true
}

// handOver gives the work of a token to its successor, or to a colleague.
func (h *history) handOver() bool {
	name := oneOf(h, "bearer", "ann", "bob", "carl", "caller")
	from := h.tokens[name]
	h.createToken(name)
	return h.administer(&HandOverToken{From: from, To: h.tokens[oneOf(h, "heir", name, name, "ann", "carl")]})
}

func (h *history) changeMembers() bool {
	key := KeyOf("n2")
	switch {
	case h.roll("rotate", 3) == 0:
		return h.administer(&Rotate{Generation: h.s.Trust().Generation + 1, Authority: SecureAtOnce.Authority})
	case h.s.Trust().Member(key) == nil:
		return h.administer(&Enroll{Node: "n2", Instance: "i", Key: key})
	}
	return h.administer(&ChangeMember{Key: key, Change: MemberChange(1 + h.roll("change", 2))})
}
