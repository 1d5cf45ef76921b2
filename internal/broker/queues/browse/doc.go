// Package browse says which messages an operator means: those that match a [Filter], or those with given positions
// ([Numbering]). [Filter.Count] adds a message to the counts that an operator has asked for.
package browse
