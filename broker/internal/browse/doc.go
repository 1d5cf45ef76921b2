// Package browse says which messages an operator means: those that match a [Filter], or those with given positions
// ([Numbering]).
package browse
