"""Uses the client that long/openapi.sh has generated."""
import base64
import importlib
import os
import time
import unittest

from generated import AuthenticatedClient, models

CLIENT = AuthenticatedClient(f"http://127.0.0.1:{os.environ['HTTP_PORT']}", prefix="Basic", token=base64.b64encode(b"guest:guest").decode())


class GeneratedClient(unittest.TestCase):
    def call(self, operation, *path, **body):
        response = importlib.import_module("generated.api.default." + operation).sync_detailed(*path, client=CLIENT, **body)
        self.assertLess(response.status_code, 300, response.content)
        return response.parsed

    def test_mirror_policy(self):
        mirrored = {"ha-mode": "exactly", "ha-params": 2}
        policy = models.PolicyRequest(pattern="^orders", definition=models.PolicyRequestDefinition.from_dict(mirrored), apply_to=models.PolicyRequestApplyTo.QUEUES)
        self.call("put_api_policies_vhost_name", "/", "mirror", body=policy)
        self.call("put_api_queues_vhost_queue", "/", "orders", body=models.QueueRequest(durable=True))
        self.assertEqual([p.name for p in self.call("get_api_policies")], ["mirror"])
        self.assertEqual(self.call("get_api_queues_vhost_queue", "/", "orders").effective_policy_definition.to_dict(), mirrored)

    def test_tenant(self):
        self.call("put_api_vhosts_vhost", "shop", body=models.VhostRequest(description="The shop"))
        self.call("put_api_users_user", "ann", body=models.UserRequest(tags=["management"], password="secret"))
        self.call("put_api_permissions_vhost_user", "shop", "ann", body=models.PermissionRequest(configure="", write="", read=".*"))
        self.call("put_api_exchanges_vhost_exchange", "shop", "events", body=models.ExchangeRequest(type_="topic"))
        self.call("post_api_bindings_vhost_e_source_type_destination", "shop", "amq.topic", "e", "events", body=models.BindingRequest(routing_key="#"))
        self.assertEqual([b.destination for b in self.call("get_api_bindings_vhost", "shop")], ["events"])
        self.assertEqual(self.call("get_api_vhosts_vhost", "shop").description, "The shop")
        self.assertEqual(self.call("get_api_users_user", "ann").tags, ["management"])

    def test_import_publish_and_shovel(self):
        self.call("put_api_vhosts_vhost", "depot", body=models.VhostRequest())
        queues = [models.DefinitionsQueuesItem(vhost="depot", name=name, durable=True) for name in ("in", "out")]
        self.call("post_api_definitions", body=models.Definitions(queues=queues))
        message = models.PublishRequest(routing_key="in", payload="hello", payload_encoding=models.PublishRequestPayloadEncoding.STRING,
                                        properties=models.PublishRequestProperties(delivery_mode=2))
        self.call("post_api_exchanges_vhost_exchange_publish", "depot", "amq.default", body=message)
        shovel = models.ParameterRequestValueType0(src_uri="amqp:///depot", src_queue="in", dest_uri="amqp:///depot", dest_queue="out")
        self.call("put_api_parameters_component_vhost_name", "shovel", "depot", "move", body=models.ParameterRequest(value=shovel))
        deadline = time.monotonic() + 60
        while self.call("get_api_queues_vhost_queue", "depot", "out").messages != 1:
            self.assertLess(time.monotonic(), deadline, "the shovel has not moved the message")
            time.sleep(0.1)
