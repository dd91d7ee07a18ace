package rtype

// wordEntry returns the address of the machine code that calls enterWithWords.
func wordEntry() uintptr
