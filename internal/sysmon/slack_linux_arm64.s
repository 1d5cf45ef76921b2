#include "textflag.h"

// handler has the C signature of a signal handler: (int signal, siginfo_t *info, void *context).
TEXT handler<>(SB), NOSPLIT|NOFRAME, $0
	MOVD 24(R1), R1 // info->si_value
	MOVD $29, R0    // PR_SET_TIMERSLACK
	MOVD $167, R8   // SYS_PRCTL
	SVC
	RET

DATA  ·slackHandler(SB)/8, $handler<>(SB)
GLOBL ·slackHandler(SB), RODATA, $8
