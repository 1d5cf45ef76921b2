# An upgrade that fails stops at the first pod. Whatever made it fail, the other two pods must go on serving, and survive a restart.
start_cluster
create_certificate
cat >values.yaml <<-END
	zone: {from: node}
	stopStepSeconds: 10
	definitions:
	  content:
	    vhosts: [{name: /}]
END

# upgrade_to VALUES changes only those values of the first revision, and does not wait.
upgrade_to() {
	helm upgrade amqpd "$CHART" --values values.yaml --set "$BASE_VALUES" --set "$1"
}

roll_back() {
	helm rollback amqpd 1
	eventually 180 ready 3
}

install_chart 3 --values values.yaml
start_cluster_ledger
prints '"zone":"a"' api cluster
kubectl create secret generic other --from-literal=password=other --from-literal=cluster-secret="$(openssl rand -hex 32)"

step "a misspelt setting" survives 0 upgrade_to settings.hartbeat=30
step "invalid definitions and cluster-expect" survives 1 upgrade_to definitions.content.queues=broken,settings.cluster-expect=many
step "a new password, and an image that does not exist" survives 0 upgrade_to auth.password=changed,image.tag=missing,image.pullPolicy=Never
step "another cluster secret" survives 1 upgrade_to auth.existingSecret=other
step "only TLS, without a certificate or zones" survives 0 upgrade_to tls.only=true,tls.existingSecret=missing,zone.from=none,networkPolicy.enabled=true
kubectl get serviceaccount/amqpd clusterrolebinding/default:amqpd
prints '\b5672\b' kubectl get networkpolicy amqpd -o 'jsonpath={..port}'
step "a rollback to a revision that fails" survives 1 helm rollback amqpd 2
step "a rollback to the first revision" roll_back
[ "$(password)" = "$PASSWORD" ]
check_ledger "$(amqp_url)"

upgrade 3 auth.password=changed
PASSWORD=$(password)
[ "$PASSWORD" = changed ]
eventually 30 api whoami
say "an upgrade that succeeds changes the password"

# These upgrades restart no pod.
upgrade 3 replicas=3
upgrade 3 replicas=3
[ "$(kubectl get secrets -o name | grep -cE 'amqpd-(settings|definitions)')" = 2 ]
say "later upgrades delete the Secrets that no pod mounts"
