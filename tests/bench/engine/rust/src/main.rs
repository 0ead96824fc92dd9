// Measures the evaluation time of regorus's bytecode VM, for comparison with bench_eval.
// It takes the same arguments.
//
//	regorus POLICY.rego QUERY INPUTS [DATA]
//	regorus --results POLICY.rego QUERY INPUTS [DATA]
use regorus::languages::rego::compiler::Compiler;
use regorus::rvm::vm::RegoVM;
use regorus::{Engine, Value};
use std::{env, error::Error, fs, hint::black_box, io::Write};

const ROUNDS: usize = 7;

type Fallible<T> = Result<T, Box<dyn Error>>;

struct Bench {
    vm: RegoVM,
    lines: Vec<String>,
    inputs: Vec<Value>,
}

// Returns the process's CPU time in nanoseconds.
fn now() -> f64 {
    let mut t = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    assert_eq!(0, unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &mut t) });
    t.tv_sec as f64 * 1e9 + t.tv_nsec as f64
}

fn prepare(args: &[String]) -> Fallible<Bench> {
    let mut engine = Engine::new();
    engine.add_policy(args[0].clone(), fs::read_to_string(&args[0])?)?;
    let data = match args.get(3) {
        Some(file) => Value::from_json_file(file)?,
        None => Value::new_object(),
    };
    engine.add_data(data.clone())?;
    let compiled = engine.compile_with_entrypoint(&args[1].as_str().into())?;
    let mut vm = RegoVM::new();
    vm.load_program(Compiler::compile_from_policy(&compiled, &[&args[1]])?);
    vm.set_data(data)?;
    let lines: Vec<String> = fs::read_to_string(&args[2])?.lines().map(String::from).collect();
    let inputs = lines.iter().map(|line| Value::from_json_str(line)).collect::<Result<_, _>>()?;
    Ok(Bench { vm, lines, inputs })
}

impl Bench {
    fn decoded(&mut self, i: usize) -> Fallible<Value> {
        self.vm.set_input(self.inputs[i].clone());
        Ok(self.vm.execute_entry_point_by_index(0)?)
    }

    fn json(&mut self, i: usize) -> Fallible<String> {
        self.vm.set_input(Value::from_json_str(&self.lines[i])?);
        Ok(self.vm.execute_entry_point_by_index(0)?.to_json_str_compact()?)
    }

    // Prints the time per evaluation of the best round.
    fn measure<T>(&mut self, name: &str, once: fn(&mut Bench, usize) -> Fallible<T>) -> Fallible<()> {
        let mut best = f64::INFINITY;
        for _ in 0..ROUNDS {
            let begin = now();
            for i in 0..self.lines.len() {
                black_box(once(self, i)?);
            }
            best = best.min((now() - begin) / self.lines.len() as f64);
        }
        println!("{name} {best:.0}");
        Ok(())
    }
}

fn main() -> Fallible<()> {
    let mut args: Vec<String> = env::args().skip(1).collect();
    let results = args.first().is_some_and(|arg| arg == "--results");
    args.drain(..results as usize);
    if args.len() != 3 && args.len() != 4 {
        return Err("usage: regorus [--results] POLICY.rego QUERY INPUTS [DATA]".into());
    }
    let mut bench = prepare(&args)?;
    if !results {
        bench.measure("decoded", Bench::decoded)?;
        return bench.measure("json", Bench::json);
    }
    let mut out = std::io::stdout().lock();
    for i in 0..bench.lines.len() {
        writeln!(out, "{}", bench.json(i)?)?;
    }
    Ok(())
}
