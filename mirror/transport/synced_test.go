package transport

import (
	"slices"
	"testing"

	"amqpd/mirror"
)

func TestFurthestPlaces(t *testing.T) {
	got := furthestPlaces([]syncedPlace{
		{queue: 2, join: 1, at: mirror.Place{Next: 5, Changes: 3}},
		{queue: 1, join: 1, at: mirror.Place{Next: 9}},
		{queue: 2, join: 1, at: mirror.Place{Next: 7}},
		{queue: 1, join: 2, at: mirror.Place{Next: 4}},
		{queue: 2, join: 1}, // a part that does not count
	})
	want := []syncedPlace{
		{queue: 1, join: 1, at: mirror.Place{Next: 9}},
		{queue: 1, join: 2, at: mirror.Place{Next: 4}},
		{queue: 2, join: 1, at: mirror.Place{Next: 7, Changes: 3}},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
