auth: {username: admin, existingSecret: login, existingSecretKey: secret}
tls: {required: true, existingSecret: server, serverName: mq.example.com}
clusterTLS: {existingSecret: nodes, existingGossipSecret: nodes}
definitions: {existingSecret: topology, existingSecretKey: export}
