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

/** The properties of AMQP 1.0, by their names in the API. */
export const AMQP10_PROPERTY_LABELS = new Map([
  ['subject', 'Subject'],
  ['to', 'To'],
  ...PROPERTY_LABELS,
  ['creation_time', 'Creation time'],
  ['absolute_expiry_time', 'Absolute expiry time'],
  ['group_id', 'Group ID'],
  ['group_sequence', 'Group sequence'],
  ['reply_to_group_id', 'Reply-to group ID'],
]);
