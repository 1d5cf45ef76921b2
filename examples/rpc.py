"""Request and reply. The server and the client share one channel here; usually they are two programs."""
import pika

REPLIES = "amq.rabbitmq.reply-to"  # a built-in name, so the client needs no queue of its own


def serve(channel, delivery, request, body):
    reply = pika.BasicProperties(correlation_id=request.correlation_id)
    channel.basic_publish("", request.reply_to, body.upper(), reply)
    channel.basic_ack(delivery.delivery_tag)


def show(channel, delivery, reply, body):
    print(f"reply to request {reply.correlation_id}: {body.decode()}")
    channel.stop_consuming()


with pika.BlockingConnection() as connection:
    channel = connection.channel()
    channel.queue_declare("uppercase", durable=True)
    channel.basic_consume("uppercase", serve)

    channel.basic_consume(REPLIES, show, auto_ack=True)  # before the request, and on the same channel
    channel.basic_publish("", "uppercase", "hello", pika.BasicProperties(reply_to=REPLIES, correlation_id="1"))
    channel.start_consuming()
