package importplan

import "testing"

// Clusters store these hashes, so a change would make every imported object look new.
func TestRecord_HashesNeverChange(t *testing.T) {
	d := parse(t, `'users':[{'name':'u','password_hash':'h','tags':'b, a'}]`, `'vhosts':[{'name':'v','metadata':{'default_queue_type':'undefined'}}]`,
		`'permissions':[{'vhost':'v','user':'u','configure':'','write':'','read':'.*'}]`,
		`'topic_permissions':[{'vhost':'v','user':'u','exchange':'x','write':'','read':''}]`,
		`'global_parameters':[{'name':'g','value':1.50}]`, `'policies':[{'vhost':'v','name':'p','pattern':'<','definition':[]}]`,
		`'parameters':[{'vhost':'v','component':'c','name':'n','value':{}}]`, `'exchanges':[{'vhost':'v','name':'x','type':'topic'}]`,
		`'queues':[{'vhost':'v','name':'<q>','durable':true,'arguments':{'x-queue-type':'quorum','x-amqpd-paused':true,'x-max-length':1}}]`,
		`'bindings':[{'vhost':'v','source':'x','destination_type':'queue','destination':'<q>','arguments':[]}]`)
	r := Record{}
	for _, o := range objects(d) {
		r[o.key()] = o.digest()
	}
	const want = "BzSK3ojTyk5QgYENgnNHmrcrlX9Vs2eKuakH2Qv+Gl2JVrpRvXJlGQt3VqGZEgeN009njzATfA9ww6g31y2Gf79v/loQBYMg3sjcWmKe7btgEOC+407NH5dt9sCnrIdl5jpu6TApXWFyaD9w6FvyAYwC42+v50mP"
	if got := r.Parameters()[0].(map[string]any)["value"]; got != want {
		t.Errorf("the record is %s", got)
	}
}
