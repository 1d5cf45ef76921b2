#include "textflag.h"

// handler has the C signature of a signal handler: (int signal, siginfo_t *info, void *context).
TEXT handler<>(SB), NOSPLIT|NOFRAME, $0
	MOVQ 24(SI), SI // info->si_value
	MOVQ $29, DI    // PR_SET_TIMERSLACK
	MOVQ $157, AX   // SYS_PRCTL
	SYSCALL
	RET

DATA  ·slackHandler(SB)/8, $handler<>(SB)
GLOBL ·slackHandler(SB), RODATA, $8
