package scheduler

// This file has the rows of the commands of administrators. rules.go explains the columns.

// adminRules is the row of the commands that need the role admin for the whole farm.
var adminRules = rules[Command]{
	right:     mayManage[Command],
	covers:    noPatterns[Command],
	starts:    startsNothing[Command],
	lends:     no,
	adds:      never[Command],
	backlog:   never[Command],
	holds:     holdsNothing[Command],
	audit:     nothing[Command], // commands about tokens and trust add their own events
	review:    nothing[Command],
	continues: never[Command],
	paused:    pauseAccepts[Command],
}

func (c *ChangeMember) row() row  { return adminRules.of(c) }
func (c *ConfirmBackup) row() row { return adminRules.of(c) }
func (c *CreateToken) row() row   { return adminRules.of(c) }
func (c *HandOverToken) row() row { return adminRules.of(c) }
func (c *RemoveToken) row() row   { return adminRules.of(c) }
func (c *RenewToken) row() row    { return adminRules.of(c) }
func (c *Rotate) row() row        { return adminRules.of(c) }
func (c *Secure) row() row        { return adminRules.of(c) }

var enrollRules = rules[*Enroll]{
	right:     func(*Enroll) Right { return MayJoin },
	covers:    anyPatterns[*Enroll], // a node has no patterns
	starts:    startsNothing[*Enroll],
	lends:     no,
	adds:      never[*Enroll],
	backlog:   never[*Enroll],
	holds:     holdsNothing[*Enroll],
	audit:     nothing[*Enroll], // enroll adds the event
	review:    nothing[*Enroll],
	continues: never[*Enroll],
	paused:    pauseAccepts[*Enroll],
}

func (c *Enroll) row() row { return enrollRules.of(c) }
