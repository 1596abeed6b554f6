/** The AMQP properties of a message, except its headers, by their names in the API. */
export const PROPERTY_LABELS = new Map([
  ['content_type', 'Content type'],
  ['content_encoding', 'Content encoding'],
  ['delivery_mode', 'Delivery mode'],
  ['message_id', 'Message ID'],
  ['correlation_id', 'Correlation ID'],
  ['reply_to', 'Reply to'],
  ['type', 'Message type'],
  ['priority', 'Priority'],
  ['expiration', 'Expiration'],
  ['timestamp', 'Timestamp'],
  ['user_id', 'User ID'],
  ['app_id', 'App ID'],
  ['cluster_id', 'Cluster ID'],
]);
