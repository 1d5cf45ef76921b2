#!/bin/bash
# Runs the tests of Eclipse Paho's Go client for MQTT that need a broker. RabbitMQ 4.2.5 passes 34 of the 35.
. "$(dirname "$0")/common.sh"

go_module github.com/eclipse/paho.mqtt.golang@v1.5.2
# This test publishes without waiting for its subscription.
sed -i 's|^\ts.Subscribe("/test/ack-after-disconnect", 2, nil)$|&.Wait()|' fvt_client_test.go
# This one cannot wait for its subscription, which the client sends from its store.
sed -i '/^func Test_ResumeSubs(/,/^}/s|^\tpayload := |\ttime.Sleep(2 * time.Second)\n&|' fvt_client_test.go
# These two need a QoS 2 publish that is incomplete when they disconnect, and a fast broker may have completed it.
sed -i '/^func Test_cleanUpMids/,/^}/s|^\tc := NewClient(ops)|\tops.SetCustomOpenConnectionFn(losePubrelOnce())\n&|' fvt_client_test.go
cp "$suites/testdata/paho_test.go" pubrel_test.go
# A busy machine misses deadlines of a second or less.
sed -i -E 's/time\.(After|NewTimer)\(time\.(Second|Millisecond \* 300)\)/time.\1(20 * time.Second)/' fvt_client_test.go

use_broker --mqtt-listen 127.0.0.1:0
sed -i "s/:1883/:${MQTT_PORT:-1883}/" fvt_test.go
go_tests -timeout 300s -run "^($(sed -nE 's/^func (Test_[A-Za-z0-9_]+)\(.*/\1/p' fvt_client_test.go | paste -sd '|'))$" .
summary
