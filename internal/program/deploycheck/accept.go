package deploycheck

import (
	"fmt"
	"hash/crc32"
	"strings"
	"unicode"
)

// maxSubject is the length of the readable part of a name, in characters.
const maxSubject = 40

// NameOf returns the name of a refusal, such as shop.State-5d1c07e2. A user passes this name to
// deploy the version in spite of that refusal. The name has the subject of the refusal, and the
// checksum of its whole text. So a name that stays in a script accepts no later change of the same
// type, and the same edit has the same name in each farm.
func NameOf(refusal string) string {
	subject, _, _ := strings.Cut(refusal, ": ") // a refusal begins with its subject, such as shop.State
	words := strings.FieldsFunc(subject, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	return fmt.Sprintf("%.*s-%08x", maxSubject, strings.Join(words, "."), crc32.ChecksumIEEE([]byte(refusal)))
}
