//! Finds the routes without `health` whose path the running version serves. Its successor must not answer them with
//! 5xx. A path that fails already, such as `/` of many APIs, says nothing about a new version.

use std::collections::BTreeSet;

use super::RouteWatch;
use crate::error::StepError;
use hoist_engine::observation::{ObservedService, TaskState};
use hoist_plan::ingress::ClaimedRoute;
use hoist_plan::ingress::questions::{self, Question};

impl RouteWatch<'_> {
    /// Returns the positions of those routes, by asking a replica of `running`.
    pub(crate) async fn pages_of(&self, running: &ObservedService) -> Result<BTreeSet<usize>, StepError> {
        let mut pages: BTreeSet<usize> = (0..self.routes.len()).collect();
        pages.retain(|index| self.routes[*index].page("").is_some());
        if pages.is_empty() {
            return Ok(pages);
        }
        let manager = self.context.manager()?;
        let (tasks, addresses) = (
            manager.tasks_of(&[&running.id]).await?,
            manager.task_addresses(&running.id).await?,
        );
        let mut serving = tasks
            .iter()
            .filter(|task| task.state == TaskState::Running && !task.is_stopping());
        // After a failed update, only the replicas from before it are known to work.
        let former = serving
            .clone()
            .find(|task| task.is_left_over(running))
            .or(serving.next());
        let (Some(task), Some(router)) = (former, self.router(None).await?) else {
            return Ok(pages);
        };
        let mut of_task = addresses.get(&task.id).into_iter().flatten();
        let Some((_, address)) = of_task.find(|(network, _)| router.networks.contains(network)) else {
            return Ok(pages);
        };
        let former_routes = ClaimedRoute::of_spec(&running.spec);
        let question = |index: &usize| {
            let mut route = self.routes[*index].clone();
            let same = former_routes.iter().find(|former| former.matches_same_requests(&route));
            route.port = same.map_or(route.port, |former| former.port);
            route.page(&address.to_string())
        };
        let asked: Vec<Question> = pages.iter().filter_map(question).collect();
        // Without an answer, no error of the running version is known that would excuse one of the new version.
        let Ok(output) = router.run(questions::command(&asked.iter().collect::<Vec<_>>())).await else {
            return Ok(pages);
        };
        let mut answers = asked.iter().enumerate();
        pages.retain(|_| {
            let problem = answers
                .next()
                .and_then(|(number, question)| Some((question, question.problem(number, &output)?)));
            problem.is_none_or(|(question, problem)| question.is_refused(&problem))
        });
        Ok(pages)
    }
}
