# A StatefulSet with the names, probes, hooks and restrictions that RabbitMQ's Cluster Operator uses.
apiVersion: v1
kind: Secret
metadata: {name: mq}
stringData: {.erlang.cookie: zQ7hXn3vT9kLw2RbYc8dFg5J}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: mq}
data:
  rabbitmq.conf: |
    cluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s
    cluster_formation.k8s.address_type = hostname
    cluster_formation.target_cluster_size_hint = REPLICAS
    default_user = app
    default_pass = secret
---
apiVersion: v1
kind: Service
metadata: {name: mq-nodes}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: mq}
  ports: [{name: gossip, port: 4369}, {name: raft, port: 25672}]
---
apiVersion: v1
kind: Service
metadata: {name: mq}
spec:
  selector: {app: mq}
  ports: [{name: amqp, port: 5672}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: mq}
spec:
  replicas: REPLICAS
  serviceName: mq-nodes
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: mq}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
  template:
    metadata: {labels: {app: mq}}
    spec:
      terminationGracePeriodSeconds: 600
      securityContext: {runAsUser: 999, runAsNonRoot: true, fsGroup: 0, seccompProfile: {type: RuntimeDefault}}
      volumes:
        - {name: settings, configMap: {name: mq}}
        - {name: home, emptyDir: {}}
        - {name: cookie, secret: {secretName: mq}}
      containers:
        - name: rabbitmq
          image: warren-rabbitmq:test
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: RABBITMQ_NODENAME, value: rabbit@$(POD).mq-nodes.$(NAMESPACE)}
          volumeMounts:
            - {name: home, mountPath: /var/lib/rabbitmq}
            - {name: cookie, mountPath: /var/lib/rabbitmq/.erlang.cookie, subPath: .erlang.cookie}
            - {name: data, mountPath: /var/lib/rabbitmq/mnesia}
            - {name: settings, mountPath: /etc/rabbitmq/rabbitmq.conf, subPath: rabbitmq.conf}
          startupProbe:
            httpGet: {path: /api/health/checks/reached-target-cluster-size, port: 15672}
            periodSeconds: 1
            failureThreshold: 300
          readinessProbe: {tcpSocket: {port: 5672}, periodSeconds: 1, timeoutSeconds: 5}
          lifecycle:
            preStop:
              exec:
                command: [sh, -c, rabbitmq-upgrade await_online_quorum_plus_one -t 600; rabbitmq-upgrade drain -t 600]
