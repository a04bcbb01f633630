// Package ui has the rules of twok's command line that all commands share.
//
//   - Results go to stdout, everything else to stderr. With --json stdout holds exactly one JSON
//     value.
//   - An error ends the command. [Report] prints it once, as "twok: error: …", and as "hint: …" if
//     the error carries a remedy ([Hint]).
//   - The error carries the exit code ([WithCode]). 0 is success, 1 any error without a code of its
//     own, 2 wrong usage. A command that has further ones lists them in its --help.
//   - A twok that another twok has started reports its error as a [Failure] instead.
//   - There are no colours and no spinners. Only a forced claim and forget ask a question.
package ui
