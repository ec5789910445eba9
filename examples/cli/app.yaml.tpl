password: {{ openbao+kv2://secret/db#password | json }}
