# The pods of packaging/statefulset.yaml, or of the chart. $MANIFEST sets the variables that describe them.
build
eval "$MANIFEST"
login=admin:the-value-of-password
ordinals=$(seq $((replicas - 1)) -1 0)

# launch N GENERATION starts a new container of pod N. Only the persistent volume outlasts a generation.
launch() {
	local expanded=("${variables[@]//'$(POD_ZONE)'/zone-$1}")
	container "$1$2" "$set_name-$1" "$user" "$WORK/data-$1:$volume" "${expanded[@]//'$(POD_NAME)'/$set_name-$1}" "${options[@]}"
	start "$1$2"
}
# ready N waits for the readiness probe, which comes from the pod's host.
ready() { eventually curl -fsS --noproxy '*' "10.9.0.$(($1 + 2)):$probe"; }

for n in $(seq 0 $((replicas - 1))); do pod "$set_name-$n" "$headless"; done
for n in $ordinals; do launch "$n" a; done
for n in $ordinals; do ready "$n"; done
eventually members 0a $login "$replicas"
publish $((replicas - 1))a $login quorum

# A rolling update replaces the pods from the highest ordinal down.
for n in $ordinals; do
	on "${n}a" "${pre_stop[@]}" || fail "the preStop hook of pod $n"
	stop "${n}a"
	launch "$n" b
	ready "$n"
done
eventually kept 0b $login

# All pods are lost at once, as in a power cut.
for n in $ordinals; do kill -9 "${SERVER[${n}b]}"; done
for n in $ordinals; do wait "${SERVER[${n}b]}" || true; done
for n in $ordinals; do launch "$n" c; done
for n in $ordinals; do ready "$n"; done
eventually kept $((replicas / 2))c $login
