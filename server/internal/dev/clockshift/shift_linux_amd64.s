//go:build clockshift || failpoints

#include "textflag.h"

TEXT ·install(SB), NOSPLIT, $0-0
	MOVQ  runtime·vdsoClockgettimeSym(SB), AX
	TESTQ AX, AX
	JEQ   done
	MOVQ  AX, ·kernelClock(SB)
	LEAQ  ·shiftedClock(SB), AX
	MOVQ  AX, runtime·vdsoClockgettimeSym(SB)

done:
	RET

// shiftedClock is clock_gettime in the C calling convention: DI is the clock, and SI points to the result.
TEXT ·shiftedClock(SB), NOSPLIT|NOFRAME, $0-0
	MOVQ  ·kernelClock(SB), AX
	TESTL DI, DI // CLOCK_REALTIME is 0
	JEQ   realtime
	JMP   AX

realtime:
	PUSHQ SI
	CALL  AX
	POPQ  SI
	MOVQ  ·offsetSeconds(SB), CX
	ADDQ  CX, (SI)
	RET
