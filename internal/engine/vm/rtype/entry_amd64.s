#include "textflag.h"
#include "funcdata.h"

// Compiled code calls this function with its arguments in registers, and with the *Func in DX. The
// frame has the two arguments of enterWithWords, followed by a processorRegisters.
TEXT enter<>(SB), NOSPLIT, $152-0
	NO_LOCAL_POINTERS
	MOVQ  AX, 16(SP)
	MOVQ  BX, 24(SP)
	MOVQ  CX, 32(SP)
	MOVQ  DI, 40(SP)
	MOVQ  SI, 48(SP)
	MOVQ  R8, 56(SP)
	MOVQ  R9, 64(SP)
	MOVQ  R10, 72(SP)
	MOVQ  R11, 80(SP)
	MOVSD X0, 88(SP)
	MOVSD X1, 96(SP)
	MOVSD X2, 104(SP)
	MOVSD X3, 112(SP)
	MOVSD X4, 120(SP)
	MOVSD X5, 128(SP)
	MOVSD X6, 136(SP)
	MOVSD X7, 144(SP)
	MOVQ  DX, 0(SP)
	LEAQ  16(SP), AX
	MOVQ  AX, 8(SP)
	CALL  ·enterWithWords(SB)
	MOVQ  16(SP), AX
	MOVQ  24(SP), BX
	MOVQ  32(SP), CX
	MOVQ  40(SP), DI
	MOVQ  48(SP), SI
	MOVQ  56(SP), R8
	MOVQ  64(SP), R9
	MOVQ  72(SP), R10
	MOVQ  80(SP), R11
	MOVSD 88(SP), X0
	MOVSD 96(SP), X1
	MOVSD 104(SP), X2
	MOVSD 112(SP), X3
	MOVSD 120(SP), X4
	MOVSD 128(SP), X5
	MOVSD 136(SP), X6
	MOVSD 144(SP), X7
	RET

// func wordEntry() uintptr
TEXT ·wordEntry(SB), NOSPLIT, $0-8
	LEAQ enter<>(SB), AX
	MOVQ AX, ret+0(FP)
	RET
