package compat

import "fmt"

// beginFailedMessage lets the first message of a rental to its bike fail.
func beginFailedMessage(m *mixed, name string) {
	m.mustRun("exec", name+"-bike", `state := "parked"; func Set(s string) { if s == "taken" { panic("a bug") }; state = s }`)
	m.mustRun("exec", "--id", name+"-take", name+"-rental", fmt.Sprintf(`import "farm"; farm.Send(%q, "Set", "taken")`, name+"-bike"))
	m.valueOf(name+"-bike", "state")
}

// finishFailedMessage returns its cautions after a second message has succeeded.
func finishFailedMessage(m *mixed, name string) string {
	m.mustRun("exec", name+"-rental", fmt.Sprintf(`farm.Send(%q, "Set", "parked")`, name+"-bike"))
	m.expectOutput("the bike", m.valueOf(name+"-bike", "state"), `"parked"`)
	i, err := m.Get(m.ctx, name+"-take/1")
	m.must(err)
	m.must(m.Drop(m.ctx, i.ID))
	return fmt.Sprint(i.Cautions)
}
