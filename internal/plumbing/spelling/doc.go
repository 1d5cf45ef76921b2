// Package spelling finds the word that a person has probably meant, for the suggestions in error messages.
package spelling
